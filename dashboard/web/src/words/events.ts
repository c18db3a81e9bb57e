// The keys end in a reason of controlplane/telemetry/event.
export const en = {
  eventStarted: 'started', eventJoined: 'joined', eventLeft: 'left the federation', eventEvicted: 'evicted', eventUnblocked: 'unblocked',
  eventUndrained: 'drain ended', eventNoEndpoints: 'no ready endpoints', eventHasEndpoints: 'endpoints ready', eventCrashed: 'crashed', eventExported: 'exported',
  eventUnexported: 'no longer exported', eventExportRefused: 'export rejected', eventExportReduced: 'export reduced', eventRulesRefused: 'exported routes ignored', eventConnected: 'connected',
  eventDisconnected: 'disconnected', eventConfigRefused: 'configuration rejected', eventConfigAccepted: 'configuration accepted', eventCopyRejected: 'copy rejected', eventRegistrationRejected: 'registration rejected',
  eventMoved: 'address changed', eventExpired: 'expired', eventApplied: 'applied', eventDeleted: 'deleted', eventInvalid: 'invalid',
  eventRotationDistribute: 'distributing the new root CA', eventRotationSwitch: 'switching to the new root CA', eventRotationSoak: 'new root CA in use', eventRotationRetire: 'retiring the old root CA', eventRotationRollback: 'rolling back the rotation',
  eventRotationDone: 'root CA rotated', eventRotationAborted: 'rotation rolled back', eventCertificateEnds: 'expires soon',
}

export const zh: Record<keyof typeof en, string> = {
  eventStarted: '已启动', eventJoined: '已加入', eventLeft: '已退出联邦', eventEvicted: '已驱逐', eventUnblocked: '已解除屏蔽',
  eventUndrained: '排空已结束', eventNoEndpoints: '没有就绪端点', eventHasEndpoints: '端点已就绪', eventCrashed: '已崩溃', eventExported: '已导出',
  eventUnexported: '已停止导出', eventExportRefused: '导出被拒绝', eventExportReduced: '导出已缩减', eventRulesRefused: '导出的路由被忽略', eventConnected: '已连接',
  eventDisconnected: '已断开', eventConfigRefused: '配置被拒绝', eventConfigAccepted: '配置已接受', eventCopyRejected: '副本被拒绝', eventRegistrationRejected: '注册被拒绝',
  eventMoved: '地址已变更', eventExpired: '已过期', eventApplied: '已应用', eventDeleted: '已删除', eventInvalid: '无效',
  eventRotationDistribute: '正在分发新的根 CA', eventRotationSwitch: '正在切换到新的根 CA', eventRotationSoak: '新的根 CA 已启用', eventRotationRetire: '正在停用旧的根 CA', eventRotationRollback: '正在回滚轮换',
  eventRotationDone: '根 CA 已轮换', eventRotationAborted: '轮换已回滚', eventCertificateEnds: '即将过期',
}
