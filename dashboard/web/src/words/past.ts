export const en = {
  changes: 'Changes', moment: 'Point in time', present: 'Now', toPresent: 'Back to now', sinceThen: 'since {time}',
  pastShown: 'Showing the state at {time}, {age} ago.', noPast: 'This data has no history. Select "Back to now" to see it.',
  compared: 'Compare with', untilNow: 'now', was: 'Before', became: 'After', earlier: '{time} earlier', noChanges: 'No changes in this time range.', changesOf: 'From {from} to {to}', moreLeft: '{n} more changes are not shown.',
  Cluster: 'Cluster', Endpoints: 'Endpoints', Finding: 'Finding', Federation: 'Federation', Proxy: 'Proxy', Root: 'Root CA', Service: 'Service',
  keyEarlier: 'go back one minute', keyLater: 'go forward one minute', keyPresent: 'back to now',
  changesMissing: 'Routes and policies are not fully compared for {clusters}. A member must be reachable and have an ObserverGrant for this cluster.',
  known: 'present', applied: 'applied', 'applied anew': 'updated',
}

export const zh: Record<keyof typeof en, string> = {
  sinceThen: '自 {time} 起', changes: '变更', moment: '时间点', present: '现在', toPresent: '回到现在',
  pastShown: '正在显示 {time}（{age} 前）的状态。', noPast: '此数据没有历史记录。请点击“回到现在”查看。',
  compared: '对比时间点', untilNow: '现在', was: '之前', became: '之后', earlier: '{time} 前', noChanges: '此时间范围内没有变更。', changesOf: '从 {from} 到 {to}', moreLeft: '另有 {n} 项变更未显示。',
  Cluster: '集群', Endpoints: '端点', Finding: '配置诊断', Federation: '联邦', Proxy: '代理', Root: '根 CA', Service: '服务',
  keyEarlier: '后退一分钟', keyLater: '前进一分钟', keyPresent: '回到现在',
  changesMissing: '未能完整比较以下集群的路由和策略：{clusters}。成员必须可达，并为本集群创建 ObserverGrant。',
  known: '存在', applied: '已应用', 'applied anew': '已更新',
}
