export const en = {
  says: 'Message', trust: 'Trust', phase: 'Phase', noRotation: 'No root CA rotation in progress', distribute: 'distribute', switch: 'switch', soak: 'soak', retire: 'retire', rollback: 'rollback',
  rotating: 'Root CA rotation in progress', until: 'until {time} at the latest', blocking: 'The rotation is waiting for', begun: 'started {time}', roots: 'Root CAs', ends: 'Expires', document: 'Federation document', root: 'Root CA', trusting: 'Trust bundles synced', renewed: 'Certificates reissued', away: 'Disconnected proxies', leaf: 'Last certificate expires', burnt: 'Reserved names of former members', paused: 'paused', forced: 'forced',
  ready: 'ready', suspect: 'suspect', dead: 'dead', behind: 'behind', authority: 'authority', member: 'member',
  following: 'in progress', waitingProxies: '{n} proxies in {cluster}', lastRotation: '{time}: {outcome}.',
  blocked: 'blocked', active: 'active', published: 'published', tainted: 'tainted',
  caEnds: 'Intermediate CA expires', certIssuer: 'Issuer', certSubject: 'Subject', selfSigned: 'self-signed', keyLocation: 'Key location', corporateChain: 'Corporate certificate chain', certifiedBy: 'Certified automatically by {issuer}',
}

export const zh: Record<keyof typeof en, string> = {
  says: '消息', trust: '信任', phase: '阶段', noRotation: '没有进行中的根 CA 轮换', distribute: '分发', switch: '切换', soak: '观察', retire: '退役', rollback: '回滚',
  rotating: '正在轮换根 CA', until: '最迟到 {time}', blocking: '轮换正在等待', begun: '开始于 {time}', roots: '根 CA', ends: '到期时间', document: '联邦文档', root: '根 CA', trusting: '信任包已同步', renewed: '证书已换发', away: '已断开的代理', leaf: '最晚的证书到期时间', burnt: '前成员的保留名称', paused: '已暂停', forced: '强制',
  ready: '就绪', suspect: '疑似失联', dead: '失联', behind: '落后', authority: '权威集群', member: '成员',
  following: '进行中', waitingProxies: '{cluster} 中的 {n} 个代理', lastRotation: '{time}：{outcome}。',
  blocked: '已屏蔽', active: '使用中', published: '已发布', tainted: '已失信',
  caEnds: '中间 CA 到期时间', certIssuer: '签发者', certSubject: '主体', selfSigned: '自签名', keyLocation: '密钥位置', corporateChain: '企业证书链', certifiedBy: '由 {issuer} 自动签发',
}
