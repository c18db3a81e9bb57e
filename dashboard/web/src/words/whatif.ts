export const en = {
  whatif: 'What if', show: 'Show', without: 'Simulate a failure:', now: 'Current', then: 'Predicted', factor: 'Load factor', moved: 'Rerouted traffic', stays: 'No traffic would be rerouted.', unserved: 'No endpoints would remain for:',
  toLost: 'Traffic would go to clusters that may no longer serve it:',
  ownCalls: 'The prediction reroutes only requests from workloads in {cluster}.',
  zone: 'Zone', gateway: 'Gateway', link: 'Network link', eviction: 'Eviction', heavier: 'Load would exceed {factor} times the current level in:', limit: 'Warn above load factor',
  whatifHint: 'Select a cluster, zone, gateway or network link, or enter a change, to predict where current traffic would go. The mesh is not modified.',
}

export const zh: Record<keyof typeof en, string> = {
  whatif: '假设分析', show: '显示', without: '模拟故障：', now: '当前', then: '预测', factor: '负载倍数', moved: '改变去向的流量', stays: '没有流量会改变去向。', unserved: '以下主机将没有可用端点：',
  toLost: '流量将发往可能已无法提供服务的集群：',
  ownCalls: '预测只会改变 {cluster} 中工作负载所发请求的去向。',
  zone: '可用区', gateway: '网关', link: '网络链路', eviction: '驱逐', heavier: '以下集群的负载将超过当前的 {factor} 倍：', limit: '负载倍数警告阈值',
  whatifHint: '选择集群、可用区、网关或网络链路，或输入一项变更，即可预测当前流量的去向。不会修改网格。',
}
