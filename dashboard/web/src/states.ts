import type { Calls, Health, Place } from './data'

// How the API's values are shown, where a page shows something else than the API returns.

/** stateName is the name of a cluster's state on every page. The API has further names for two of the states. */
export function stateName(state: string): string {
  if (state === 'left') return 'dead' // its control plane announced that it stopped
  return state === 'absent' ? 'behind' : state // in a trust status: it has sent no report
}

export const inDeadCluster = (p: Pick<Place, 'unreachable'>) => stateName(p.unreachable ?? '') === 'dead'

/** onlyInDeadClusters reports whether every cluster in which a service has endpoints is dead. */
export function onlyInDeadClusters({ places }: { places: Pick<Place, 'unreachable' | 'total'>[] }): boolean {
  const running = places.filter((p) => p.total !== 0)
  return running.length > 0 && running.every(inDeadCluster)
}

const entered: Record<string, string> = { Lost: 'dead', Back: 'ready', Drained: 'drained', Blocked: 'blocked' }

/** stateEntered is the state that an event's cluster entered. It is empty for other events. */
export const stateEntered = (reason: string) => (Object.hasOwn(entered, reason) ? entered[reason]! : '')

/**
 * succeeded is the share of calls that did not fail and were neither cut nor denied. The API's successRate ignores denials.
 * It is null for an unreachable cluster's services until a call fails, because the counts then end at the last contact.
 */
export function succeeded(c: Calls & { health?: Health; unreachable?: string }): number | null {
  const rejected = (c.denied ?? 0) + (c.rateLimited ?? 0)
  const served = Math.max(0, (c.requests ?? 0) - (c.errors ?? 0) - (c.interrupted ?? 0) - rejected)
  // A failed handshake is among the requests only if the client's proxy reported it, and then as an error.
  const all = Math.max(c.requests ?? 0, served + rejected + (c.mtlsFailed ?? 0))
  if (all === 0 || (served === all && (c.health === 'stale' || c.unreachable))) return null
  return served / all
}

/** isTCP reports whether some calls are connections, which have no success rate. The ports are those of their service, if known. */
export function isTCP(c: Calls & { protocol?: string }, ports: string[] = []): boolean {
  if (c.protocol) return c.protocol === 'tcp'
  return c.p50Ms === null && (Boolean(c.openConnections || c.bytesPerSecond) || (ports.length > 0 && ports.every((p) => /\/(tcp|tls)$/i.test(p))))
}
