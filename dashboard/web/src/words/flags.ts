// What Envoy's response flags mean, as flag and their name. https://www.envoyproxy.io/docs/envoy/latest/configuration/observability/access_log/usage#response-flags
export const en = {
  flagUH: 'no healthy upstream', flagUF: 'upstream connection failure', flagUO: 'circuit breaker overflow', flagNR: 'no route found', flagNC: 'upstream Envoy cluster not found', flagURX: 'retry limit exceeded',
  flagUT: 'upstream request timeout', flagUC: 'upstream connection terminated', flagUR: 'reset by upstream', flagLR: 'local reset', flagDC: 'downstream connection terminated', flagDT: 'maximum duration exceeded', flagSI: 'stream idle timeout',
  flagUAEX: 'denied by external authorization', flagRL: 'rate limited', flagRLSE: 'rate limit service error', flagFI: 'aborted by fault injection', flagDI: 'delayed by fault injection',
  flagDPE: 'downstream protocol error', flagUPE: 'upstream protocol error', flagDF: 'DNS resolution failed', flagOM: 'proxy overloaded',
}

export const zh: Record<keyof typeof en, string> = {
  flagUH: '没有健康的上游', flagUF: '上游连接失败', flagUO: '触发熔断', flagNR: '没有匹配的路由', flagNC: '未找到上游 Envoy 集群', flagURX: '超过重试上限',
  flagUT: '上游请求超时', flagUC: '上游连接中断', flagUR: '被上游重置', flagLR: '本地重置', flagDC: '下游连接中断', flagDT: '超过最长持续时间', flagSI: '流空闲超时',
  flagUAEX: '被外部授权拒绝', flagRL: '被限流', flagRLSE: '限流服务出错', flagFI: '被故障注入中止', flagDI: '被故障注入延迟',
  flagDPE: '下游协议错误', flagUPE: '上游协议错误', flagDF: 'DNS 解析失败', flagOM: '代理过载',
}
