import type { Calls, Health, Pages, Place, Service } from '../data'
import { milliseconds, percent, rate, whole } from '../format'
import { ClusterState, stateOf } from '../members'
import { Chip, Command, Empty, Link } from '../parts'
import { inDeadCluster, onlyInDeadClusters, succeeded } from '../states'
import { Table, type Shown } from '../table'
import { language, t } from '../text'
import { denied } from './denials'
import { sessionColumns } from './sessions'

const severity: Health[] = ['down', 'failing', 'denying', 'degraded', 'stale', 'unknown', 'well', 'idle']
export const worstFirst = (h: Health) => severity.indexOf(h)

/** callColumns are those of anything that is called. */
export function callColumns<T extends Calls>(rows: T[]): Shown<T>[] {
  const l = language.value
  return [
    { key: 'rate', title: t('rate'), number: true, value: (r) => r.rps, cell: (r) => rate(r.rps, l) },
    { key: 'success', title: t('success'), number: true, value: succeeded, cell: (r) => <span class={r.errors || r.interrupted || denied(r) ? 'bad' : ''}>{percent(succeeded(r), l)}</span> },
    { key: 'denied', title: t('deniedCalls'), number: true, value: (r) => r.requests === null ? null : denied(r), cell: (r) => <span class={denied(r) ? 'bad' : ''}>{whole(r.requests === null ? null : denied(r), l)}</span> },
    ...sessionColumns(rows, [
      { key: 'p50', title: t('p50'), number: true, minor: true, value: (r) => r.p50Ms, cell: (r) => milliseconds(r.p50Ms, l) },
      { key: 'p99', title: t('p99'), number: true, minor: true, value: (r) => r.p99Ms, cell: (r) => milliseconds(r.p99Ms, l) },
    ]),
  ]
}

export function Services({ data }: { data: Pages['services'] }) {
  const columns: Shown<Service>[] = [
    { key: 'name', title: t('service'), value: (s) => s.namespace + '/' + s.name, cell: (s) => s.namespace
      ? <Link to={{ page: 'service', namespace: s.namespace, name: s.name }}><span class="quiet">{s.namespace}/</span>{s.name}</Link> : s.host },
    { key: 'health', title: t('health'), value: (s) => worstFirst(onlyInDeadClusters(s) ? 'down' : s.health),
      cell: (s) => (s.health === 'stale' && onlyInDeadClusters(s) ? <ClusterState name="" otherwise="dead" /> : <Chip health={s.health} />) },
    ...callColumns(data.items),
    { key: 'where', title: t('where'), minor: true, value: (s) => s.places.map((p) => p.cluster).join(' '), cell: (s) => <Places of={s} /> },
  ]
  return (
    <>
      <Table name="services" rows={data.items} columns={columns} id={(s) => s.host} order="health"
        text={(s) => [s.namespace, s.name, s.host, t(s.health), ...s.places.map((p) => p.unreachable ? `${p.cluster} ${t(p.unreachable)}` : p.cluster)].join(' ')}
        empty={<Empty text={t('noServices')} command="isthmus apply -f service.yaml" />} />
      <Command text="isthmus stat service" />
    </>
  )
}

export const routingText = { served: 'endpointsServed', demoted: 'endpointsDemoted', withdrawn: 'endpointsWithdrawn' } as const

/** placeText hides an unreachable cluster's count of healthy endpoints. */
function placeText(p: Place): string {
  if (p.total === null) return p.cluster
  if (p.unreachable) return `${p.cluster} ${t(p.unreachable)}`
  return `${p.cluster} ${p.healthy}/${p.total}` + (p.outdated ? ` (${t('outdatedCount')})` : '') + (stateOf(p.cluster) === 'drained' ? ' ' + t('drained') : '')
}

const mostPlaces = 8 // that are named in a row

function Places({ of }: { of: Service }) {
  const rest = of.places.length - mostPlaces
  const shown = rest > 0 ? [...of.places].sort((a, b) => worstFirst(a.health) - worstFirst(b.health)).slice(0, mostPlaces) : of.places
  return <>{shown.map((p) => <span key={p.cluster} class={'place ' + (inDeadCluster(p) ? 'down' : p.health)} title={t(p.routing ? routingText[p.routing] : p.health)}>{inDeadCluster(p) && <span aria-hidden="true">✕ </span>}{placeText(p)}</span>)}{rest > 0 && <span class="quiet">+{rest}</span>}</>
}
