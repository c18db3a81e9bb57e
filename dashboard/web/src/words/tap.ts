export const en = {
  tap: 'Live requests', pause: 'Pause', resume: 'Resume', resting: 'Paused. Proxies report requests only while a tap is open.', status: 'Status', seenBy: 'Reported by', bySource: 'client', byServer: 'server',
  omitted: 'about {n} requests omitted', newest: 'showing the latest {n}, and the {slow} slowest before them', minDuration: 'Minimum duration', waitingCalls: 'Waiting for matching requests…', silentCluster: '{cluster} is not reporting: {why}',
}

export const zh: Record<keyof typeof en, string> = {
  tap: '实时请求', pause: '暂停', resume: '继续', resting: '已暂停。代理仅在有人查看实时请求时上报。', status: '状态码', seenBy: '上报方', bySource: '客户端', byServer: '服务端',
  omitted: '已省略约 {n} 个请求', newest: '显示最新的 {n} 个，以及此前最慢的 {slow} 个', minDuration: '最短耗时', waitingCalls: '正在等待符合条件的请求…', silentCluster: '{cluster} 未上报：{why}',
}
