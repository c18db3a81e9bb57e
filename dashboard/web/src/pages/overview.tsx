// The first screen: is anything wrong, and where?
import type { ComponentChildren, JSX } from 'preact'
import { useMemo } from 'preact/hooks'
import { FederationCharts } from '../chart/federation'
import { HistoryStart } from '../cursor'
import type { Cluster, Happened, Road } from '../data'
import { milliseconds, moment, rate, whole } from '../format'
import { disconnected, useFeed } from '../live'
import { ClusterState, inkOf, unreachable } from '../members'
import { Chip, Command, Link } from '../parts'
import { sh } from '../shell'
import { Table, type Shown } from '../table'
import { language, t } from '../text'
import { nameOf } from './edges'
import { GatewayTable } from './ingress'
import { ProblemList, Verdict } from './problems'
import { eventReason } from './requests'
import { worstFirst } from './services'
import { loadText } from './sessions'

const [mostClusters, mostEdges, mostEvents] = [12, 6, 6]

/** changed matches the reasons of the events that the charts mark: changes of configuration, exports, members and the root CA. */
const changed = /^(Applied|Deleted|Exported|Unexported|Joined|Left|Evicted|Lost|Back|Blocked|Unblocked|Drained|Undrained|Rotation.*)$/

export function Overview(): JSX.Element {
  const [problems, map, events, ingress] = [useFeed('problems'), useFeed('map').data, useFeed('events').data, useFeed('ingress').data]
  const l = language.value
  const changes = useMemo(() => (events?.items ?? []).filter((e) => changed.test(e.reason)).map((e) => (
    { at: Date.parse(e.last) / 1000, text: `${moment(e.last, l)} ${e.object}: ${eventReason(e)}` }
  )), [events, l])
  const { items = [], advice = [] } = problems.data ?? {}
  const edges = map?.roads.filter((r) => r.from !== r.to) ?? []
  const toMap = (text: string) => <Link to={{ page: 'map', query: { as: 'clusters' } }}>{text}</Link>
  const all = (n: number) => t('andMore', { n: whole(n, l) })
  return (
    <div class={'overview' + (disconnected() ? ' old' : '')}>
      <Verdict feed={problems} />
      <ProblemList name="problems" of={items} />
      {map && <Section title={t('clusters')} more={map.clusters.length > mostClusters && toMap(all(map.clusters.length))}><Cards clusters={map.clusters} /></Section>}
      <Section title={t('allTraffic')} more={changes.length > 0 && <small class="quiet">{t('changesMarked')}</small>}><FederationCharts changes={changes} /></Section>
      {!!ingress?.items.length && <Section title={t('gatewayTraffic')} more={<Link to={{ page: 'gateways' }}>{t('gateways')}</Link>}><GatewayTable of={ingress.items} /></Section>}
      <div class="columns">
        {map && <Section title={t('betweenClusters')} more={toMap(edges.length > mostEdges ? all(edges.length) : t('map'))}><Between edges={edges} /></Section>}
        {events && <Section title={t('recentChanges')} more={<Link to={{ page: 'events' }}>{t('events')}</Link>}><Recent events={events.items} /><HistoryStart /></Section>}
      </div>
      {advice.length > 0 && <Section title={t('advice')} more={<small class="quiet">{t('adviceNote')}</small>}><ProblemList name="advice" of={advice} /></Section>}
      <Command text={sh`isthmus check`} />
    </div>
  )
}

function Section({ title, more, children }: { title: string; more: JSX.Element | false; children: ComponentChildren }): JSX.Element {
  return <section><h2>{title} {more}</h2>{children}</section>
}

function Cards({ clusters }: { clusters: Cluster[] }): JSX.Element {
  const rank = (c: Cluster) => (unreachable(c.name) ? 0 : c.self ? 1 : 2)
  const shown = [...clusters].sort((a, b) => rank(a) - rank(b)).slice(0, mostClusters).sort((a, b) => inkOf(a.name) - inkOf(b.name))
  return <ul class="cards">{shown.map((c) => <Card key={c.name} of={c} />)}</ul>
}

function Card({ of: c }: { of: Cluster }): JSX.Element {
  const l = language.value
  const details = [c.region, c.self ? t('here') : !unreachable(c.name) && c.roundTripMs !== null && milliseconds(c.roundTripMs, l)]
  return (
    <li class={'line' + (Math.max(0, inkOf(c.name)) % 6)}>
      <p><Link to={{ page: 'map', query: { cluster: c.name } }}>{c.name}</Link> <ClusterState name={c.name} otherwise={c.state} /></p>
      <p><span class="quiet"><b>{rate(unreachable(c.name) ? null : c.rps, l)}</b> {t('servedRate')}</span> <span class="quiet">{details.filter(Boolean).join(' · ')}</span></p>
    </li>
  )
}

function Between({ edges }: { edges: Road[] }): JSX.Element {
  const rows = [...edges].sort((a, b) => worstFirst(a.health) - worstFirst(b.health) || b.rps - a.rps).slice(0, mostEdges)
  const top = Math.max(1e-9, ...rows.map((r) => r.rps))
  const name = (r: Road) => `${nameOf(r.from)} → ${nameOf(r.to)}`
  const columns: Shown<Road>[] = [
    { key: 'edge', title: t('clusters'), value: name },
    { key: 'health', title: t('health'), value: (r) => r.health, cell: (r) => <Chip health={r.health} /> },
    { key: 'rate', title: t('rate'), number: true, value: (r) => r.rps, cell: (r) => <span class="part">{loadText(r)} <meter class="minor" min={0} max={top} value={r.rps} aria-hidden="true" /></span> },
    { key: 'errors', title: t('errors'), number: true, minor: true, value: (r) => r.errors, cell: (r) => <span class={r.errors ? 'bad' : ''}>{whole(r.errors, language.value)}</span> },
  ]
  return <Table name="between" rows={rows} columns={columns} id={name} empty={<p class="quiet">{t('noneBetween')}</p>} />
}

/** Recent shows the latest event of each object. */
function Recent({ events }: { events: Happened[] }): JSX.Element {
  const oldestFirst = [...events].sort((a, b) => Date.parse(a.last) - Date.parse(b.last) || a.id - b.id)
  const latest = new Set(new Map(oldestFirst.map((e) => [e.object, e])).values())
  const rows = oldestFirst.filter((e) => latest.has(e)).reverse().slice(0, mostEvents)
  const columns: Shown<Happened>[] = [
    { key: 'last', title: t('time'), value: (e) => e.last, cell: (e) => <span class="quiet">{moment(e.last, language.value)}</span> },
    { key: 'object', title: t('object'), value: (e) => e.object, cell: (e) => <span class="long" title={e.message}>{e.object}</span> },
    { key: 'reason', title: t('whatHappened'), value: (e) => e.reason, cell: (e) => <span class={e.warning ? 'level warning' : ''}>{eventReason(e)}</span> },
  ]
  return <Table name="recent" rows={rows} columns={columns} id={(e) => String(e.id)} empty={<div class="empty"><p>{t('noEvents')}</p></div>} />
}
