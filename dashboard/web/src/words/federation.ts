export const en = {
  federation: 'Federation', members: 'Members', tokens: 'Join tokens', links: 'Trust-domain links', exports: 'Exported services', told: 'Last report', newestDocument: 'Federation document {document}',
  alone: 'This cluster has not joined a federation. Create one, or join one with a join token:', noTokens: 'This cluster has issued no join tokens. To add a member, create one on the authority cluster:', noLinks: 'No external trust domains are linked. To set up SPIFFE federation, see:', unused: 'unused', used: 'used', expired: 'expired', revoked: 'revoked',
  domain: 'Trust domain', endpoint: 'Bundle endpoint', linked: 'linked', proposed: 'proposed', leftOutServices: '{n} ignored', namespaces: 'Namespaces', ofNamespaces: 'from {names}', sameDocument: 'All members have version {n} of the federation document.', olderDocument: 'Outdated federation document in: {clusters}. These clusters do not yet trust newly added members.', believedNoMore: 'Blocked, and not trusted by this cluster: {clusters}.',
  controlPlane: 'control plane {version}', documentVersion: 'Document version', wireVersion: 'Protocol version', healthyServices: 'Healthy services', syncedProxies: 'Synced proxies',
}

export const zh: Record<keyof typeof en, string> = {
  federation: '联邦', members: '成员', tokens: '加入令牌', links: '信任域链接', exports: '导出的服务', told: '上次报告', newestDocument: '联邦文档 {document}',
  alone: '本集群尚未加入联邦。请创建联邦，或使用加入令牌加入：', noTokens: '本集群未签发加入令牌。如需添加成员，请在权威集群上创建：', noLinks: '未链接外部信任域。如需配置 SPIFFE 联邦，请参阅：', unused: '未使用', used: '已使用', expired: '已过期', revoked: '已吊销',
  domain: '信任域', endpoint: '信任包端点', linked: '已链接', proposed: '待确认', leftOutServices: '{n} 个被忽略', namespaces: '命名空间', ofNamespaces: '来自 {names}', sameDocument: '所有成员的联邦文档均为版本 {n}。', olderDocument: '以下集群的联邦文档不是最新版本：{clusters}。它们尚不信任新加入的成员。', believedNoMore: '已被本集群屏蔽，不再受信任：{clusters}。',
  controlPlane: '控制平面 {version}', documentVersion: '文档版本', wireVersion: '协议版本', healthyServices: '健康的服务', syncedProxies: '已同步的代理',
}
