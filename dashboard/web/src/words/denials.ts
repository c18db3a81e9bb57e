export const en = {
  denying: 'denying', deniedCalls: 'Denied', denials: 'Denied in the last minute', deniedAt: 'Denied in', deniedWhy: 'Reason', deniedBy: 'Policy', deniedCount: 'Calls',
  dryRunDenials: 'Would be denied in the last minute',
  deniedClient: 'unknown or hidden', deniedGateway: 'a gateway', deniedRate: 'Denial rate',
  denialsNote: 'The mesh denied these calls before they reached the application. They lower the success rate.',
  dryRunNote: 'A dry run denies nothing, and does not affect health or the success rate.', reasonDryRun: 'dry run: would be denied',
  reasonAuthorization: 'authorization policy', reasonExternal: 'external authorization', reasonJwt: 'invalid JWT', reasonNotExported: 'not exported to the client',
  reasonRateLimit: 'rate limit', reasonPlaintext: 'plaintext where mTLS is required', reasonHandshake: 'certificate rejected',
  consequences: 'Consequences', callHistory: 'History',
}

export const zh: Record<keyof typeof en, string> = {
  denying: '拒绝请求', deniedCalls: '被拒绝', denials: '最近一分钟被拒绝的调用', deniedAt: '拒绝位置', deniedWhy: '原因', deniedBy: '策略', deniedCount: '调用数',
  dryRunDenials: '最近一分钟试运行将拒绝的调用',
  deniedClient: '未知或已隐藏', deniedGateway: '网关', deniedRate: '拒绝速率',
  denialsNote: '这些调用在到达应用之前已被网格拒绝。它们会降低成功率。',
  dryRunNote: '试运行不会拒绝任何调用，也不影响健康状态和成功率。', reasonDryRun: '试运行：将被拒绝',
  reasonAuthorization: '授权策略', reasonExternal: '外部授权', reasonJwt: 'JWT 无效', reasonNotExported: '未导出给该客户端',
  reasonRateLimit: '限流', reasonPlaintext: '要求 mTLS，但收到明文', reasonHandshake: '证书被拒绝',
  consequences: '后果', callHistory: '历史',
}
