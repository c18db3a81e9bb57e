export const en = {
  query: 'Query', run: 'Run', lastHour: 'Last hour', byCluster: 'by destination cluster', byCaller: 'by source cluster', failures: 'Error rate', half: 'p50 latency', nearlyAll: 'p99 latency', askMore: 'Open in Query',
  numbers: 'Show data as a table', time: 'Time', noValues: 'No data in this time range.', leftOut: '{n} more series are not shown. Aggregate them, or use topk(10, …).',
  expression: 'PromQL expression', since: 'Time range', metrics: 'Available metrics', examples: 'Examples', series: 'Series', least: 'Min', lastValue: 'Last', lastValueAt: 'Time of last', greatest: 'Max', value: 'Value',
  askWhere: 'Request rate by destination cluster', askFailing: 'Top 10 services by error rate', askSlow: 'Top 10 services by p95 latency', askOld: 'Clients of version v1', askLost: 'Request loss between clusters', askTrip: 'Round-trip time to other clusters',
}

export const zh: Record<keyof typeof en, string> = {
  query: '查询', run: '运行', lastHour: '最近一小时', byCluster: '按目标集群', byCaller: '按来源集群', failures: '错误速率', half: 'p50 延迟', nearlyAll: 'p99 延迟', askMore: '在查询页打开',
  numbers: '以表格显示数据', time: '时间', noValues: '此时间范围内没有数据。', leftOut: '另有 {n} 条序列未显示。请聚合，或使用 topk(10, …)。',
  expression: 'PromQL 表达式', since: '时间范围', metrics: '可用指标', examples: '示例', series: '序列', least: '最小值', lastValue: '最新值', lastValueAt: '最新值的时间', greatest: '最大值', value: '值',
  askWhere: '各目标集群的请求速率', askFailing: '错误速率最高的 10 个服务', askSlow: 'p95 延迟最高的 10 个服务', askOld: 'v1 版本的客户端', askLost: '集群间的请求丢失率', askTrip: '到其他集群的往返时间',
}
