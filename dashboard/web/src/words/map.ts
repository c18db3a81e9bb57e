export const en = {
  allRegions: 'All regions', allClusters: 'All clusters', matrix: 'Matrix', hops: 'Hops', zoomIn: 'Zoom in', zoomOut: 'Zoom out', whole: 'Fit to view', whereOnMap: 'Map nodes and edges',
  moreRoads: '{n} low-traffic edges are hidden', moreNodes: '{n} low-traffic services are hidden', pickHint: 'Hover over a node or edge for details. Click a node to open it. Ctrl + scroll zooms.',
  regionOf: '{n} clusters', counted: 'Clients sent {attempts} attempts; servers received {received}.', failedThere: '{n} failed.', lostBetween: '{n} never reached a server.',
  atServer: 'The server returned an error.', atLink: 'The destination cluster is unreachable.', atGateway: 'The east-west gateway found no endpoint.', between: 'The failure is in the network, at a gateway or in the TLS handshake.',
  callerDown: 'Rows are source clusters; columns are destination clusters.', noCallsHere: 'No services, and no requests in the last minute.', outside: 'external', open: 'Open', justNow: 'now', noPicture: 'This browser cannot draw the map. The tables show the same data.', services200: 'Services and requests',
}

export const zh: Record<keyof typeof en, string> = {
  allRegions: '所有地域', allClusters: '所有集群', matrix: '矩阵', hops: '跳数', zoomIn: '放大', zoomOut: '缩小', whole: '适应窗口', whereOnMap: '拓扑图的节点和连线',
  moreRoads: '已隐藏 {n} 条低流量连线', moreNodes: '已隐藏 {n} 个低流量服务', pickHint: '悬停在节点或连线上可查看详情，点击节点可展开。按住 Ctrl 滚动可缩放。',
  regionOf: '{n} 个集群', counted: '客户端发出 {attempts} 次尝试，服务端收到 {received} 次。', failedThere: '{n} 次失败。', lostBetween: '{n} 次未到达服务端。',
  atServer: '服务端返回了错误。', atLink: '目标集群不可达。', atGateway: '东西向网关未找到端点。', between: '故障发生在网络、网关或 TLS 握手阶段。',
  callerDown: '行为来源集群，列为目标集群。', noCallsHere: '没有服务，最近一分钟也没有请求。', outside: '外部', open: '打开', justNow: '刚刚', noPicture: '此浏览器无法绘制拓扑图。表格中有相同的数据。', services200: '服务与请求',
}
