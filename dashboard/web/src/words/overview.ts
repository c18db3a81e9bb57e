export const en = {
  overview: 'Overview', diagnostics: 'Diagnostics', requestsMenu: 'Requests',
  allWell: 'No problems', allWellDetail: 'No service, gateway or cluster is failing.', oneProblem: '1 problem', manyProblems: '{n} problems', criticalCount: '{n} critical', stateUnknown: 'The current state is unknown',
  problems: 'Problems', critical: 'critical', likelyCause: 'Likely cause', nextStep: 'Next step', failedCalls: 'Failed calls', shareOf: '{n} of {all} in the last minute', advice: 'Advice', adviceNote: 'No traffic is at risk.', andMore: 'Show all {n}', servedRate: 'served',
  noneFailed: 'None in the last minute because of this', servedBy: 'served by {names}', noOtherCluster: 'no other cluster has endpoints', someCallsFailed: '{n} of {all} calls failed', callCount: '{all} calls', noRecentCalls: 'no calls',
  allTraffic: 'Traffic in all clusters', changesMarked: '▼ marks a change. Point at it for details.', latency: 'Latency', gatewayTraffic: 'Gateway traffic', gatewayWorkload: 'Gateway', whatHappened: 'Event',
  serverP50: 'Server p50', serverP99: 'Server p99', clientP99: 'Client p99',
  'control plane unreachable': 'control plane unreachable', controlPlaneOf: 'The control plane of {names} is unreachable.', bannerNoControlPlane: 'The east-west gateway still serves. Pages show the last known data.',
  betweenClusters: 'Traffic between clusters', noneBetween: 'No traffic between clusters in the last minute.',
  trend: 'Last 15 min', failedConnects: 'Failed connects', closedConnections: 'Closed connections', failedOnEdge: '{n} failed', standby: 'standby',
  showServices: 'Show system and idle services ({n})', showWorkloads: 'Show system workloads ({n})', showNodes: 'Show system and idle nodes ({n})',
  otherAddresses: 'other addresses', blockedAddresses: 'blocked addresses', fewer: 'fewer', busier: 'more', failingOrDenied: 'some fail or are denied',
  historyStart: 'History begins at {time}, when this control plane started or became the leader.', keepHistory: 'A Prometheus (--prometheus-url) keeps earlier metrics.',
}

export const zh: Record<keyof typeof en, string> = {
  overview: '概览', diagnostics: '诊断', requestsMenu: '请求',
  allWell: '没有问题', allWellDetail: '没有服务、网关或集群发生故障。', oneProblem: '1 个问题', manyProblems: '{n} 个问题', criticalCount: '{n} 个严重', stateUnknown: '当前状态未知',
  problems: '问题', critical: '严重', likelyCause: '可能原因', nextStep: '下一步', failedCalls: '失败的调用', shareOf: '最近一分钟 {n} / {all}', advice: '建议', adviceNote: '不影响流量。', andMore: '显示全部 {n} 项', servedRate: '已处理',
  noneFailed: '最近一分钟没有调用因此失败', servedBy: '由 {names} 处理', noOtherCluster: '其他集群没有端点', someCallsFailed: '{all} 次调用中 {n} 次失败', callCount: '{all} 次调用', noRecentCalls: '没有调用',
  allTraffic: '所有集群的流量', changesMarked: '▼ 表示变更，悬停可查看详情。', latency: '延迟', gatewayTraffic: '网关流量', gatewayWorkload: '网关', whatHappened: '事件',
  serverP50: '服务端 p50', serverP99: '服务端 p99', clientP99: '客户端 p99',
  'control plane unreachable': '控制平面不可达', controlPlaneOf: '{names} 的控制平面不可达。', bannerNoControlPlane: '东西向网关仍在提供服务。页面显示最后已知的数据。',
  betweenClusters: '集群间流量', noneBetween: '最近一分钟集群间没有流量。',
  trend: '最近 15 分钟', failedConnects: '连接失败', closedConnections: '已关闭的连接', failedOnEdge: '失败 {n}', standby: '备用',
  showServices: '显示 {n} 个系统服务和空闲服务', showWorkloads: '显示 {n} 个系统工作负载', showNodes: '显示 {n} 个系统节点和空闲节点',
  otherAddresses: '其他地址', blockedAddresses: '被阻止的地址', fewer: '较少', busier: '较多', failingOrDenied: '部分失败或被拒绝',
  historyStart: '历史数据始于 {time}，即此控制平面启动或成为领导者之时。', keepHistory: '配置 Prometheus（--prometheus-url）可保留更早的指标。',
}
