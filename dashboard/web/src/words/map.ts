export const en = {
  allNamespaces: 'All namespaces', focus: 'Focus', noFocus: 'All services', clientsNode: 'clients', otherClients: 'other clients', namesHidden: 'names hidden', hiddenNode: 'hidden', hiddenServices: '{n} hidden',
  whyRedacted: 'Workloads in namespaces that you may not see.',
  whyNamesHidden: 'Clients in {cluster}. Clusters report which cluster a request came from, but not which workload. The dashboard of {cluster} shows the names.',
  whyClientsHidden: 'Clients that {cluster} hides from this cluster, or that are unauthenticated. An ObserverGrant in {cluster} that includes callers reveals their clusters.',
  whyServicesHidden: 'Hidden services: {n}. They are not exported to this cluster, or are in namespaces that you may not see. With an ObserverGrant in {cluster}, services that are not exported appear while they receive requests.',
  drained: 'drained', clusterIs: 'Cluster {names} is {state}.', clustersAre: 'Clusters {names} are {state}.', seeMembers: 'Show members', seeProgress: 'Show progress', bannerRotation: 'A root CA rotation is in progress (phase: {phase}).',
  bannerDead: 'Probes get no response. Pages show the last known data.', bannerSuspect: 'Recent probes got no response.', bannerDrained: 'Traffic goes to other clusters where possible.',
  remoteEndpoint: 'remote endpoint {n}', allRegions: 'All regions', allClusters: 'All clusters', matrix: 'Matrix', hops: 'Hops', zoomIn: 'Zoom in', zoomOut: 'Zoom out', whole: 'Fit to view', whereOnMap: 'Map nodes and edges',
  moreRoads: '{n} low-traffic edges are not drawn', moreNodes: '{n} low-traffic services are not drawn', pickHint: 'Hover over a node or edge for details. Click a node to open it. Ctrl + scroll zooms.',
  regionOf: '{n} clusters', counted: 'Clients sent {attempts} attempts; servers received {received}.', failedThere: '{n} failed.', lostBetween: '{n} never reached a server.',
  atServer: 'The server returned an error.', atLink: 'The destination cluster is unreachable.', atGateway: 'The east-west gateway found no endpoint.', between: 'The failure is in the network, at a gateway or in the TLS handshake.',
  callerDown: 'Rows are source clusters; columns are destination clusters.', noCallsHere: 'No services, and no requests in the last minute.', outside: 'external', open: 'Open', justNow: 'now', noPicture: 'This browser cannot draw the map. The tables show the same data.', services200: 'Services and requests',
}

export const zh: Record<keyof typeof en, string> = {
  allNamespaces: '所有命名空间', focus: '聚焦', noFocus: '所有服务', clientsNode: '客户端', otherClients: '其他客户端', namesHidden: '名称已隐藏', hiddenNode: '已隐藏', hiddenServices: '{n} 个已隐藏',
  whyRedacted: '位于您无权查看的命名空间中的工作负载。',
  whyNamesHidden: '{cluster} 中的客户端。集群之间只报告请求来自哪个集群，不报告来自哪个工作负载。{cluster} 的控制台会显示名称。',
  whyClientsHidden: '{cluster} 对本集群隐藏的客户端，或未认证的客户端。在 {cluster} 中创建包含 callers 的 ObserverGrant，即可看到它们所在的集群。',
  whyServicesHidden: '{n} 个服务已隐藏：它们未导出到本集群，或位于您无权查看的命名空间。在 {cluster} 中创建 ObserverGrant 后，未导出的服务会在收到请求时显示。',
  drained: '已排空', clusterIs: '集群 {names} {state}。', clustersAre: '集群 {names} {state}。', seeMembers: '查看成员', seeProgress: '查看进度', bannerRotation: '正在轮换根 CA（阶段：{phase}）。',
  bannerDead: '探测没有响应，页面显示的是最后已知的数据。', bannerSuspect: '最近的探测没有响应。', bannerDrained: '流量会尽可能转到其他集群。',
  remoteEndpoint: '远程端点 {n}', allRegions: '所有地域', allClusters: '所有集群', matrix: '矩阵', hops: '跳数', zoomIn: '放大', zoomOut: '缩小', whole: '适应窗口', whereOnMap: '拓扑图的节点和连线',
  moreRoads: '未绘制 {n} 条低流量连线', moreNodes: '未绘制 {n} 个低流量服务', pickHint: '悬停在节点或连线上可查看详情，点击节点可展开。按住 Ctrl 滚动可缩放。',
  regionOf: '{n} 个集群', counted: '客户端发出 {attempts} 次尝试，服务端收到 {received} 次。', failedThere: '{n} 次失败。', lostBetween: '{n} 次未到达服务端。',
  atServer: '服务端返回了错误。', atLink: '目标集群不可达。', atGateway: '东西向网关未找到端点。', between: '故障发生在网络、网关或 TLS 握手阶段。',
  callerDown: '行为来源集群，列为目标集群。', noCallsHere: '没有服务，最近一分钟也没有请求。', outside: '外部', open: '打开', justNow: '刚刚', noPicture: '此浏览器无法绘制拓扑图。表格中有相同的数据。', services200: '服务与请求',
}
