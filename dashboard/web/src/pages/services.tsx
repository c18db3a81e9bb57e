import { useMemo } from 'preact/hooks'
import { Sparkline, useTrends } from '../chart/sparkline'
import { tidiedServices } from '../clutter'
import type { Calls, Health, Pages, Place, Service } from '../data'
import { milliseconds, percent, rate, whole } from '../format'
import { members, stateOf, withMemberStates } from '../members'
import { Chip, Command, Empty, Link, ShowAll, showsAll } from '../parts'
import { sh } from '../shell'
import { inDeadCluster, isTCP } from '../states'
import { Table, type Shown } from '../table'
import { known, language, t, type Key } from '../text'
import { denied } from './denials'
import { sessionColumns } from './sessions'

const severity: Health[] = ['down', 'failing', 'denying', 'degraded', 'stale', 'unknown', 'well', 'idle']
export const worstFirst = (h: Health) => severity.indexOf(h)

/** callColumns are those of anything that is called. TCP has failed connects in place of a success rate. */
export function callColumns<T extends Calls & { health: Health }>(rows: T[], tcp: (row: T) => boolean = isTCP): Shown<T>[] {
  const l = language.value
  const [success, failed] = [(r: T) => (tcp(r) ? null : r.servedRate ?? null), (r: T) => (tcp(r) ? r.errors : null)]
  const onlyTCP = rows.length > 0 && rows.every(tcp)
  const outcomes: (Shown<T> | false)[] = [
    !onlyTCP && { key: 'success', title: t('success'), number: true, value: success, cell: (r) => <span class={(success(r) ?? 1) < 1 && worstFirst(r.health) < worstFirst('degraded') ? 'bad' : ''}>{percent(success(r), l)}</span> },
    rows.some((r) => r.rate4xx !== undefined) && { key: '4xx', title: '4xx', number: true, minor: true, value: (r) => r.rate4xx ?? null, cell: (r) => percent(r.rate4xx, l) },
    (onlyTCP || rows.some(failed)) && { key: 'failed', title: t('failedConnects'), number: true, minor: !onlyTCP, value: failed, cell: (r) => <span class={failed(r) ? 'bad' : ''}>{whole(failed(r), l)}</span> },
  ]
  const waited: Shown<T> = { key: 'clientP99', title: t('clientP99'), number: true, minor: true, value: (r) => r.clientP99Ms ?? null, cell: (r) => milliseconds(r.clientP99Ms, l) }
  return [
    { key: 'rate', title: t(onlyTCP ? 'closedConnections' : 'rate'), number: true, value: (r) => r.rps, cell: (r) => rate(r.rps, l) },
    ...outcomes.filter((c) => c !== false),
    { key: 'denied', title: t('deniedCalls'), number: true, value: (r) => r.requests === null ? null : denied(r), cell: (r) => <span class={denied(r) ? 'bad' : ''}>{whole(r.requests === null ? null : denied(r), l)}</span> },
    ...sessionColumns(rows, [
      { key: 'p50', title: t('serverP50'), number: true, minor: true, value: (r) => r.p50Ms, cell: (r) => milliseconds(r.p50Ms, l) },
      { key: 'p99', title: t('serverP99'), number: true, minor: true, value: (r) => r.p99Ms, cell: (r) => milliseconds(r.p99Ms, l) },
      ...(rows.some((r) => r.clientP99Ms !== undefined) ? [waited] : []),
    ]),
  ]
}

export function Services({ data }: { data: Pages['services'] }) {
  const all = showsAll()
  const tidied = useMemo(() => tidiedServices(data.items), [data])
  const rows = useMemo(() => (all ? data.items : tidied).map(withMemberStates), [tidied, all, members.value])
  const trends = useTrends(data.items.length)
  const columns: Shown<Service>[] = [
    { key: 'name', title: t('service'), value: (s) => s.namespace + '/' + s.name, cell: (s) => s.namespace
      ? <Link to={{ page: 'service', namespace: s.namespace, name: s.name }}><span class="quiet">{s.namespace}/</span>{s.name}</Link> : s.host },
    { key: 'health', title: t('health'), value: (s) => worstFirst(s.health), cell: (s) => <Chip health={s.health} /> },
    ...callColumns(rows, (s) => isTCP(s, s.ports)),
    ...(trends ? [{ key: 'trend', title: t('trend'), minor: true, picture: true, value: () => null, cell: (s: Service) => <Sparkline values={trends.get(s.namespace + '/' + s.name)} health={s.health} /> }] : []),
    { key: 'where', title: t('where'), minor: true, value: (s) => s.places.map((p) => p.cluster).join(' '), cell: (s) => <Places of={s} /> },
  ]
  return (
    <>
      <Table name="services" rows={rows} columns={columns} id={(s) => s.host} order="health" tools={<ShowAll count={data.items.length - tidied.length} text="showServices" />}
        text={(s) => [s.namespace, s.name, s.host, t(s.health), ...s.places.map((p) => p.unreachable ? `${p.cluster} ${known(p.unreachable)}` : p.cluster)].join(' ')}
        empty={<Empty text={t('noServices')} command={sh`isthmus apply -f service.yaml`} />} />
      <Command text={sh`isthmus stat service`} />
    </>
  )
}

const routings: Record<string, Key> = { served: 'endpointsServed', demoted: 'endpointsDemoted', withdrawn: 'endpointsWithdrawn' }
export const routingText = (p: Place) => t(routings[p.routing ?? ''] ?? p.health)

/** placeText hides an unreachable cluster's count of healthy endpoints. */
function placeText(p: Place): string {
  if (p.total === null) return p.cluster
  if (p.unreachable) return `${p.cluster} ${known(p.unreachable)}`
  return `${p.cluster} ${p.healthy}/${p.total}` + (p.outdated ? ` (${t('outdatedCount')})` : '') + (stateOf(p.cluster) === 'drained' ? ' ' + t('drained') : '')
}

const mostPlaces = 8 // that are named in a row

function Places({ of }: { of: Service }) {
  const rest = of.places.length - mostPlaces
  const shown = rest > 0 ? [...of.places].sort((a, b) => worstFirst(a.health) - worstFirst(b.health)).slice(0, mostPlaces) : of.places
  return <>{shown.map((p) => <span key={p.cluster} class={'place ' + p.health} title={routingText(p)}>{inDeadCluster(p) && <span aria-hidden="true">✕ </span>}{placeText(p)}</span>)}{rest > 0 && <span class="quiet">+{rest}</span>}</>
}
