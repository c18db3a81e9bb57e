export const en = {
  recentChanges: 'Recent changes', changeTime: 'Time', changeAction: 'Change', earlierChanges: 'Earlier changes ({n})',
  changeAdded: '{kind} added', changeUpdated: '{kind} updated', changeRemoved: '{kind} removed', changeMeshWide: 'in a root namespace, name hidden',
  rolloutStarted: 'Rollout: first pod added', rolloutRemoved: 'Rollout: last pod removed', noKnownChanges: 'No route, policy or rollout changes are known.',
  changesByCluster: 'By cluster', changesKnown: 'Changes known', changesSilent: 'no response, or an older release',
  changesHidden: 'hidden: needs an ObserverGrant there', changesNoHistory: 'no history for this time', remoteDashboard: 'This page in its dashboard',
  driftRoutes: 'Routes', driftMtls: 'mTLS mode', driftPolicies: 'Policies', driftSame: 'same', driftVariant: 'variant {n}',
  driftFound: 'The exporting clusters differ: {what}.', driftNote: 'Clusters with the same variant have the same configuration.',
}

export const zh: Record<keyof typeof en, string> = {
  recentChanges: '最近的变更', changeTime: '时间', changeAction: '变更', earlierChanges: '更早的变更（{n}）',
  changeAdded: '已添加 {kind}', changeUpdated: '已更新 {kind}', changeRemoved: '已移除 {kind}', changeMeshWide: '位于根命名空间，名称已隐藏',
  rolloutStarted: '发布：已添加第一个 Pod', rolloutRemoved: '发布：已移除最后一个 Pod', noKnownChanges: '没有已知的路由、策略或发布变更。',
  changesByCluster: '按集群', changesKnown: '已知变更的范围', changesSilent: '无响应，或版本较旧',
  changesHidden: '已隐藏：需要该集群的 ObserverGrant', changesNoHistory: '该时间点没有历史数据', remoteDashboard: '该集群控制台中的此页面',
  driftRoutes: '路由', driftMtls: 'mTLS 模式', driftPolicies: '策略', driftSame: '相同', driftVariant: '变体 {n}',
  driftFound: '各导出集群存在差异：{what}。', driftNote: '变体编号相同的集群配置相同。',
}
