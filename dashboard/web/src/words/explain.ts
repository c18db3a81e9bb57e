export const en = {
  explain: 'Explain', who: 'Source workload or gateway', what: 'Destination host', port: 'Port', path: 'Path', method: 'Method', requestHeaders: 'Headers, one per line', ifs: 'What if', ifsHint: 'cluster:west=gone', ask: 'Explain',
  explainHint: 'Enter a source workload and a destination host to see how a request is routed. No request is sent.', share: 'Expected share', clientsChoice: 'the client chooses the pod', measured: 'Observed share', step: 'Step', decision: 'Decision', because: 'Routing decisions', left: 'Excluded', instances: 'Endpoints', priority: 'Priority', weight: 'Weight',
  goes: 'Traffic distribution: expected and observed', callsMinute: '({number} requests in the last minute)', nobodyHere: 'No workload in this cluster sent requests to this service in the last minute.',
  forwarded: 'is forwarded', refused: 'is denied', noRoute: 'has no route', rejectedBy: 'Skipped',
}

export const zh: Record<keyof typeof en, string> = {
  explain: '路由分析', who: '来源工作负载或网关', what: '目标主机', port: '端口', path: '路径', method: '方法', requestHeaders: '请求头（每行一个）', ifs: '假设条件', ifsHint: 'cluster:west=gone', ask: '分析',
  explainHint: '输入来源工作负载和目标主机，查看请求如何路由。不会发送实际请求。', share: '预期占比', clientsChoice: '由客户端选择 Pod', measured: '实际占比', step: '步骤', decision: '决定', because: '路由决策', left: '被排除', instances: '端点', priority: '优先级', weight: '权重',
  goes: '流量分布：预期与实际', callsMinute: '（最近一分钟 {number} 个请求）', nobodyHere: '最近一分钟，本集群没有工作负载向此服务发送请求。',
  forwarded: '会被转发', refused: '会被拒绝', noRoute: '没有匹配的路由', rejectedBy: '已跳过',
}
