export const en = {
  traces: 'Traces', trace: 'Trace', events: 'Events', began: 'Time', took: 'Duration', request: 'Request', spans: 'Spans', tried: 'Endpoints tried', proxy: 'Proxy', after: 'Timeline', reason: 'Reason', occurrence: 'Occurrence', traceId: 'Trace ID', first: 'First seen', last: 'Last seen',
  noTracer: 'Tracing is off in this cluster. This command turns it on, and drains HTTP connections once.',
  tracingOff: 'MeshSettings turns tracing off in this cluster. Set enableTracing: true there to record traces.',
  noTraces: 'No traces yet. By default, proxies sample 1% of requests, plus those with a sampled traceparent header.', noEvents: 'No events.', hidden: 'Spans that other clusters do not share with this cluster: {n}', missing: 'The trace may be incomplete. No response from: {clusters}', allTraces: 'All traces',
}

export const zh: Record<keyof typeof en, string> = {
  traces: '链路追踪', trace: '链路', events: '事件', began: '时间', took: '耗时', request: '请求', spans: 'Span', tried: '尝试的端点', proxy: '代理', after: '时间线', reason: '原因', occurrence: '第几次', traceId: '链路 ID', first: '首次出现', last: '最近出现',
  noTracer: '本集群未开启链路追踪。以下命令可将其开启，HTTP 连接会排空一次。',
  tracingOff: 'MeshSettings 已关闭本集群的链路追踪。在其中设置 enableTracing: true 即可记录链路。',
  noTraces: '暂无链路。默认情况下，代理采样 1% 的请求，以及 traceparent 请求头标记为已采样的请求。', noEvents: '没有事件。', hidden: '其他集群未向本集群共享的 Span 数：{n}', missing: '链路可能不完整。以下集群无响应：{clusters}', allTraces: '所有链路',
}
