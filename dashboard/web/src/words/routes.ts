export const en = {
  routes: 'Routes', route: 'Route', allRoutes: 'All routes', writer: 'Defined in', inForce: 'Applied in', notWholly: 'Ignored or partly applied',
  noRoutes: 'No routing rules are defined. To add one, apply a VirtualService:',
  destinations: 'Destinations', matches: 'Match conditions', takesAll: 'all requests', destination: 'Destination', subset: 'Subset',
  shift: 'Shift traffic', weightOf: 'Weight of {subset}', together: 'Total: {sum}', mustBe100: 'Weights must add up to 100.', preview: 'Preview', discard: 'Discard',
  noSubsets: 'This host has no subsets. Define them in a DestinationRule to shift traffic.',
  wouldGo: 'Traffic distribution for {from}', perCluster: 'Request rate by destination cluster', wouldSay: 'Changes to the route', sameAsNow: 'These weights are already applied.',
  apply: 'Apply', appliedAs: 'Applied as version {version}.', notApplied: 'The change was not applied.', lookAgain: 'Review the new version',
  changedMeanwhile: 'The route was modified after you loaded it. Review it before you apply your weights.',
  outcomeUnknown: 'It is unknown whether the change was applied. Check the version history before you try again.',
  noShares: 'The traffic distribution cannot be predicted:', wouldFail: 'Some requests would find no endpoint.',
  onlyShows: 'The dashboard is read-only. To apply changes, restart it with:', wouldRefuse: 'This change would be rejected.',
  history: 'Version history', versionNo: 'Version {version}', undo: 'Undo', goBack: 'Roll back to version {version}', oldest: 'oldest stored version',
}

export const zh: Record<keyof typeof en, string> = {
  routes: '路由规则', route: '路由', allRoutes: '所有路由规则', writer: '定义于', inForce: '生效于', notWholly: '被忽略或部分生效',
  noRoutes: '尚未定义路由规则。应用一个 VirtualService 即可添加：',
  destinations: '目标', matches: '匹配条件', takesAll: '所有请求', destination: '目标', subset: '子集',
  shift: '流量切换', weightOf: '{subset} 的权重', together: '合计：{sum}', mustBe100: '权重之和必须为 100。', preview: '预览', discard: '放弃',
  noSubsets: '此主机没有子集。请先在 DestinationRule 中定义子集，再切换流量。',
  wouldGo: '{from} 的流量分布', perCluster: '各目标集群的请求速率', wouldSay: '路由的变更', sameAsNow: '当前已是这些权重。',
  apply: '应用', appliedAs: '已应用，当前为版本 {version}。', notApplied: '变更未应用。', lookAgain: '查看新版本',
  changedMeanwhile: '此路由在您加载后已被修改。请先查看，再应用您的权重。',
  outcomeUnknown: '无法确定变更是否已应用。重试前请先查看版本历史。',
  noShares: '无法预测流量分布：', wouldFail: '部分请求将找不到可用端点。',
  onlyShows: '控制台为只读模式。如需应用变更，请用以下命令重新启动：', wouldRefuse: '此变更会被拒绝。',
  history: '版本历史', versionNo: '版本 {version}', undo: '撤销', goBack: '回滚到版本 {version}', oldest: '保留的最早版本',
}
