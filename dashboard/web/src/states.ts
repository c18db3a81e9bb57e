import type { Calls, Place } from './data'

// How the API's values are shown, where a page shows something else than the API returns.

/** stateName is the name of a cluster's state on every page. The API has further names for two of the states. */
export function stateName(state: string): string {
  if (state === 'left') return 'dead' // its control plane announced that it stopped
  return state === 'absent' ? 'behind' : state // in a trust status: it has sent no report
}

export const inDeadCluster = (p: Pick<Place, 'unreachable'>) => stateName(p.unreachable ?? '') === 'dead'

const entered: Record<string, string> = { Lost: 'dead', Back: 'ready', Drained: 'drained', Blocked: 'blocked' }

/** stateEntered is the state that an event's cluster entered. It is empty for other events. */
export function stateEntered(reason: string, gatewayUp = false): string {
  if (reason === 'Lost' && gatewayUp) return 'control plane unreachable'
  return Object.hasOwn(entered, reason) ? entered[reason]! : ''
}

/** isTCP reports whether some calls are connections, which have no success rate. The ports are those of their service, if known. */
export function isTCP(c: Calls & { protocol?: string }, ports: string[] = []): boolean {
  if (c.protocol) return c.protocol === 'tcp'
  return c.p50Ms === null && (Boolean(c.openConnections || c.bytesPerSecond) || (ports.length > 0 && ports.every((p) => /\/(tcp|tls)$/i.test(p))))
}
