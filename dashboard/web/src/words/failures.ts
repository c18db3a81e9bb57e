// The keys that start with "cause" end in a reason of controlplane/telemetry/stat.
export const en = {
  failuresTitle: 'Failed in the last minute', failureCause: 'Cause', failureStatus: 'Status', failureFlags: 'Response flags', failureBackend: 'Routed to', failureClient: 'Client cluster',
  failuresUnreported: 'Another cluster reports causes only for the present, and only if it has an ObserverGrant for this cluster, and runs a recent release.',
  outboundTitle: 'Outbound calls', outboundNote: 'Calls in the last minute. A failing call is followed by the failing calls of the service that it reaches.',
  deepestFailure: 'Deepest failing dependency:', deepestIn: 'in {cluster}', deepestDenied: 'the mesh denied the calls',
  causeDC: 'the client gave up', causeUT: 'the route\'s timeout expired', causeUO: 'the connection pool is full', causeUH: 'no healthy endpoint',
  causeNR: 'no route matches', causeNC: 'the route\'s Service, port or subset does not exist', causeFI: 'a fault was injected', causeDF: 'DNS resolution failed',
  causeUF: 'the connection to the server failed', causeUC: 'the server closed the connection', causeUR: 'the server reset the request', causeLR: 'the proxy reset the request',
  causeSI: 'the request was idle for too long', causeDT: 'the maximum duration was exceeded', causeUMSDR: 'the maximum duration was exceeded',
  causeUPE: 'the server violated the protocol', causeDPE: 'the client violated the protocol', causeUAEX: 'external authorization failed',
  causeRLSE: 'the rate limit service failed', causeOM: 'the proxy is overloaded',
  causeapplication: 'the server\'s sidecar could not connect to the application\'s target port', causeremote: 'the server or its sidecar responded with an error',
  causeblocked: 'REGISTRY_ONLY blocks destinations without a Service or ServiceEntry', causeunlisted: 'no Service or ServiceEntry has the address and port',
  causeserver: 'the server responded with an error', causeproxy: 'the client\'s proxy responded with an error', causenone: 'no response', causeunreported: 'the cluster does not report the cause',
}

export const zh: Record<keyof typeof en, string> = {
  failuresTitle: '最近一分钟失败的调用', failureCause: '原因', failureStatus: '状态码', failureFlags: '响应标志', failureBackend: '路由目标', failureClient: '客户端集群',
  failuresUnreported: '其他集群只报告当前的失败原因，且需要其运行较新的版本，并为本集群配置了 ObserverGrant。',
  outboundTitle: '出站调用', outboundNote: '最近一分钟的调用。每个失败的调用之后，列出其目标服务自身失败的调用。',
  deepestFailure: '最深层的故障依赖：', deepestIn: '位于 {cluster}', deepestDenied: '调用被网格拒绝',
  causeDC: '客户端放弃了请求', causeUT: '路由超时', causeUO: '连接池已满', causeUH: '没有健康的端点',
  causeNR: '没有匹配的路由', causeNC: '路由指向的 Service、端口或子集不存在', causeFI: '注入了故障', causeDF: 'DNS 解析失败',
  causeUF: '无法连接服务端', causeUC: '服务端关闭了连接', causeUR: '服务端重置了请求', causeLR: '代理重置了请求',
  causeSI: '请求空闲过久', causeDT: '超过最长持续时间', causeUMSDR: '超过最长持续时间',
  causeUPE: '服务端违反协议', causeDPE: '客户端违反协议', causeUAEX: '外部授权失败',
  causeRLSE: '限流服务出错', causeOM: '代理过载',
  causeapplication: '服务端的 sidecar 无法连接应用的目标端口', causeremote: '服务端或其 sidecar 返回了错误',
  causeblocked: 'REGISTRY_ONLY 阻止访问没有 Service 或 ServiceEntry 的目标', causeunlisted: '没有 Service 或 ServiceEntry 使用该地址和端口',
  causeserver: '服务端返回了错误', causeproxy: '客户端的代理返回了错误', causenone: '没有响应', causeunreported: '该集群未报告原因',
}
