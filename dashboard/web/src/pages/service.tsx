import { CallCharts } from '../chart/calls'
import type { Caller, Detail, Place } from '../data'
import { duration, moment, whole } from '../format'
import { ClusterState, stateOf, unreachable, withMemberStates } from '../members'
import { seconds } from '../moment'
import { Chip, Command, Link } from '../parts'
import { route } from '../route'
import { sh } from '../shell'
import { isTCP } from '../states'
import { Table, type Shown } from '../table'
import { language, t } from '../text'
import { DenialTable } from './denials'
import { DeepestFailures, DependencyTable, FailureTable } from './failures'
import { ServiceChanges } from './servicechanges'
import { callColumns, routingText, worstFirst } from './services'
import { Shares } from './shares'

export function ServicePage({ data }: { data: Detail }) {
  const s = withMemberStates(data)
  const l = language.value
  const registered = s.namespace !== '' && s.ports.length > 0 // otherwise only its traffic is known here
  const tcp = s.callers.length > 0 ? s.callers.every((c) => isTCP(c)) : isTCP(s, s.ports)
  const places: Shown<Place>[] = [
    { key: 'cluster', title: t('cluster'), value: (p) => p.cluster },
    { key: 'health', title: t('health'), value: (p) => worstFirst(p.health), cell: (p) => <>{p.unreachable ? <ClusterState name={p.cluster} otherwise={p.unreachable} /> : <Chip health={p.health} />}{stateOf(p.cluster) === 'drained' && <> <ClusterState name={p.cluster} otherwise="" /></>}{p.downSince && <> {t('sinceThen', { time: moment(p.downSince, l) })}</>}
      {p.unreachable && p.routing && <> {t('unreachableExporter', { age: duration(p.ageSeconds, l), routing: routingText(p) })}</>}</> },
    { key: 'ready', title: t('running'), number: true, value: (p) => p.healthy, cell: (p) => `${p.unreachable ? '?' : whole(p.healthy, l)} / ${whole(p.total, l)}` },
    ...callColumns(s.places, () => tcp),
    { key: 'localities', title: t('localities'), minor: true, value: (p) => Object.entries(p.localities ?? {}).map(([zone, n]) => `${zone.replace(/^\/(?=.)/, '')} (${p.unreachable ? '?' : n})`).join(', ') },
  ]
  if (seconds(route.value.query['at']) === null) { // how old it was earlier nobody remembers
    places.push({ key: 'age', title: t('age'), number: true, minor: true, value: (p) => p.ageSeconds, cell: (p) => duration(p.ageSeconds, l) })
  }
  const callers: Shown<Caller>[] = [
    { key: 'caller', title: t('caller'), value: (c) => [c.cluster, c.namespace, c.workload].filter(Boolean).join('/') || t('anonymous'), cell: (c) => <span title={c.principal}>{[c.cluster, c.namespace, c.workload].filter(Boolean).join('/') || t('anonymous')}</span> },
    { key: 'server', title: t('server'), value: (c) => [c.to, c.server].filter(Boolean).join('/'), cell: (c) => [c.to, c.server].filter(Boolean).join('/') || <span class="bad">{t('nobody')}</span> },
    { key: 'health', title: t('health'), value: (c) => worstFirst(c.health), cell: (c) => c.health === 'well' && unreachable(c.cluster) ? <ClusterState name={c.cluster} otherwise="" /> : <Chip health={c.health} /> },
    ...callColumns(s.callers),
    { key: 'attempts', title: t('attempts'), number: true, minor: true, value: (c) => c.attempts, cell: (c) => whole(c.attempts, l) },
    { key: 'received', title: t('received'), number: true, minor: true, value: (c) => c.received, cell: (c) => whole(c.received, l) },
    { key: 'lost', title: t('lost'), number: true, minor: true, value: (c) => c.lost, cell: (c) => whole(c.lost, l) },
    { key: 'mtls', title: t('mtls'), minor: true, value: (c) => c.mtls === null ? null : t(c.mtls ? 'yes' : 'no') },
  ]
  // A cluster that is down is a cause, and causes come before the charts.
  const lacksCluster = s.places.some((p) => p.unreachable || p.health === 'down')
  const clusters = (
    <>
      <h2>{t('clusters')}</h2>
      <Table name="clusters" rows={s.places} columns={places} id={(p) => p.cluster} order="cluster" empty={<p class="quiet">{t('nobody')}</p>} />
    </>
  )
  return (
    <>
      <p class="facts">
        <Link to={{ page: 'services' }}>← {t('back')}</Link>
        <Chip health={s.health} /> <code>{s.host}</code> <span>{s.ports.join(', ')}</span> {s.exported && <span>{t('exported')}</span>}
        {registered && <Link to={{ page: 'access', namespace: s.namespace, name: s.name }}>{t('access')}</Link>}
        <Link to={{ page: 'map', query: { service: s.namespace + '/' + s.name } }}>{t('map')}</Link> {(registered || !s.namespace) && <Link to={{ page: 'explain', query: { host: s.host } }}>{t('explain')}</Link>} <Link to={{ page: 'events', query: { q: s.name } }}>{t('events')}</Link>
      </p>
      <DeepestFailures of={s.dependencies} />
      <FailureTable of={s} />
      <DenialTable of={s.denials} dryRun={s.dryRunDenials} />
      {lacksCluster && clusters}
      <CallCharts query={{ namespace: s.namespace, name: s.name }} tcp={tcp} />
      {!lacksCluster && clusters}
      <DependencyTable of={s} />
      {s.namespace && <ServiceChanges namespace={s.namespace} name={s.name} />}
      {registered && <Shares namespace={s.namespace} name={s.name} />}
      <h2>{t('callers')}</h2>
      <Table name="callers" rows={s.callers} columns={callers.filter((c) => !tcp || !['attempts', 'received', 'lost'].includes(c.key))} id={(c) => JSON.stringify([c.cluster, c.namespace, c.workload, c.to, c.server, c.protocol, c.principal])} order="caller" empty={<p class="quiet">{t('callsNone')}</p>} />
      <Command text={sh`isthmus edges ${s.name} -n ${s.namespace}`} />
    </>
  )
}
