export const en = {
  signIn: 'Sign in', signInOIDC: 'Sign in with single sign-on', signOut: 'Sign out', kubernetesToken: 'Kubernetes token', account: 'Account',
  tokenRejected: 'The token is invalid, expired or meant for another audience.', signInFailed: 'The sign-in failed. Try again, or ask the administrator to check the log of the dashboard.',
  seesAll: 'All namespaces', seesSome: 'Namespaces: {names}', seesNone: 'You have no access to any namespace.',
}

export const zh: Record<keyof typeof en, string> = {
  signIn: '登录', signInOIDC: '使用单点登录', signOut: '退出登录', kubernetesToken: 'Kubernetes 令牌', account: '账户',
  tokenRejected: '令牌无效、已过期或受众不匹配。', signInFailed: '登录失败。请重试，或请管理员查看控制台日志。',
  seesAll: '所有命名空间', seesSome: '命名空间：{names}', seesNone: '你没有任何命名空间的访问权限。',
}
