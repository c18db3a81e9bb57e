export const en = {
  search: 'Search', searchHint: 'service, cluster, proxy, route, finding, event or page', keySearch: 'search', nothingFound: 'No results.', moreFound: '{n} more results. Add a search term to narrow them.', found: '{n} found',
  page: 'Page', finding: 'Finding', event: 'Event',
}

export const zh: Record<keyof typeof en, string> = {
  search: '搜索', searchHint: '服务、集群、代理、路由、配置诊断、事件或页面', keySearch: '搜索', nothingFound: '没有结果。', moreFound: '另有 {n} 项结果。请添加关键词以缩小范围。', found: '找到 {n} 项',
  page: '页面', finding: '配置诊断', event: '事件',
}
