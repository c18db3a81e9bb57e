export const en = {
  overview: 'Overview', diagnostics: 'Diagnostics', requestsMenu: 'Requests',
  allWell: 'No service is failing, and every cluster is ready.',
  troubledService: 'Service {name} needs attention.', troubledServices: '{n} services need attention.', troubledClusters: '{n} clusters are not ready.', servedRate: 'served',
  attention: 'Needs attention', why: 'Why', failedOrDenied: 'Failed or denied', shareOf: '{n} of {all}', andMore: 'Show all {n}',
  whyDependency: 'its dependency {name} fails: {cause}', whyDenied: '{client} is denied: {reason}', whyCluster: '{cluster} is {state}', whyEndpoints: '{ready} of {all} endpoints in {cluster} are ready',
  whyInterrupted: 'sessions that the mesh cut: {n}', betweenClusters: 'Traffic between clusters', noneBetween: 'No traffic between clusters in the last minute.',
  trend: 'Last 15 min', failedConnects: 'Failed connects', closedConnections: 'Closed connections', failedOnEdge: '{n} failed', standby: 'standby',
  showServices: 'Show system and idle services ({n})', showWorkloads: 'Show system workloads ({n})', showNodes: 'Show system and idle nodes ({n})',
  otherAddresses: 'other addresses', blockedAddresses: 'blocked addresses', fewer: 'fewer', busier: 'more', failingOrDenied: 'some fail or are denied',
  historyStart: 'History begins at {time}, when this control plane started or became the leader.', keepHistory: 'A Prometheus (--prometheus-url) keeps earlier metrics.',
}

export const zh: Record<keyof typeof en, string> = {
  overview: '概览', diagnostics: '诊断', requestsMenu: '请求',
  allWell: '没有服务发生故障，所有集群均已就绪。',
  troubledService: '服务 {name} 需要关注。', troubledServices: '{n} 个服务需要关注。', troubledClusters: '{n} 个集群未就绪。', servedRate: '已处理',
  attention: '需要关注', why: '原因', failedOrDenied: '失败或被拒绝', shareOf: '{n} / {all}', andMore: '显示全部 {n} 项',
  whyDependency: '其依赖 {name} 故障：{cause}', whyDenied: '{client} 被拒绝：{reason}', whyCluster: '{cluster} {state}', whyEndpoints: '{cluster} 的 {all} 个端点中有 {ready} 个就绪',
  whyInterrupted: '被网格中断的会话：{n}', betweenClusters: '集群间流量', noneBetween: '最近一分钟集群间没有流量。',
  trend: '最近 15 分钟', failedConnects: '连接失败', closedConnections: '已关闭的连接', failedOnEdge: '失败 {n}', standby: '备用',
  showServices: '显示 {n} 个系统服务和空闲服务', showWorkloads: '显示 {n} 个系统工作负载', showNodes: '显示 {n} 个系统节点和空闲节点',
  otherAddresses: '其他地址', blockedAddresses: '被阻止的地址', fewer: '较少', busier: '较多', failingOrDenied: '部分失败或被拒绝',
  historyStart: '历史数据始于 {time}，即此控制平面启动或成为领导者之时。', keepHistory: '配置 Prometheus（--prometheus-url）可保留更早的指标。',
}
