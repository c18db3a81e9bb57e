// A service's changes in every cluster, as api/rpc/adminrpc/changes.proto defines them. Times are milliseconds, in strings.

export interface ServiceChange {
  unixMs: string
  action: 'ADDED' | 'UPDATED' | 'REMOVED'
  kind: string
  namespace: string
  name: string
  version: string
  revision: string
  before?: string
  after?: string
}

export const aspects = ['routes', 'mtls', 'policies'] as const
export type Aspect = (typeof aspects)[number]

/** An aspect's number is the same in the exporters that agree on it; 0 is unknown. */
export interface ChangeReport extends Record<Aspect, number> { granted: boolean; changes: ServiceChange[]; sinceUnixMs: string; dashboardUrl: string }

export interface ClusterChanges { cluster: string; local: boolean; exporter: boolean; report: ChangeReport | null }

/** agreement compares the exporters that report an aspect. It takes two to compare. */
export function agreement(clusters: ClusterChanges[], aspect: Aspect): 'unknown' | 'same' | 'different' {
  const variants = clusters.map((c) => c.report?.[aspect] ?? 0).filter((v) => v > 0)
  return variants.length < 2 ? 'unknown' : new Set(variants).size === 1 ? 'same' : 'different'
}

/** timeline merges the changes of all clusters, the newest first. */
export function timeline(clusters: ClusterChanges[]) {
  return clusters.flatMap((c) => (c.report?.changes ?? []).map((change, i) => ({ ...change, id: `${c.cluster} ${i}`, cluster: c.cluster, local: c.local })))
    .sort((a, b) => Number(b.unixMs) - Number(a.unixMs))
}

/** remoteLink is a path in another cluster's dashboard, or null unless that has an http or https address. */
export function remoteLink(dashboard: string, path: string): URL | null {
  return /^https?:\/\//.test(dashboard) && URL.canParse(path, dashboard) ? new URL(path, dashboard) : null
}
