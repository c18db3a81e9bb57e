import { useEffect, useMemo, useState } from 'preact/hooks'
import { CallCharts } from '../chart/calls'
import type { Cluster, Health, Matrix, Pages } from '../data'
import { once } from '../feed'
import { duration, milliseconds, rate, whole } from '../format'
import { Live } from '../live'
import { MatrixPicture } from '../map/matrix'
import { drawable, Picture } from '../map/picture'
import { clusterSpots } from '../map/places'
import { sceneOf } from '../map/scene'
import { ClusterState, inkOf, members, stateOf } from '../members'
import { Chip, Command, Empty, Link } from '../parts'
import { go, route } from '../route'
import { sh } from '../shell'
import { Table, type Shown } from '../table'
import { language, known, t } from '../text'
import { about, Calls, more, onLine } from './edges'
import { ServiceGraph, type Selection } from './graph'
import { callColumns, worstFirst } from './services'

/** With more clusters than this, the map opens with regions instead of services. */
const fewClusters = 60

/** MapPage has three views: the service graph, the traffic between clusters, and the same as a matrix. The URL holds the view and the selection. */
export function MapPage() {
  const { region = '', cluster = '', namespace = '', service = '', hops = '2', as = '' } = route.value.query
  const of: Selection = { cluster, namespace, service, hops }
  const many = members.value ? members.value.clusters.length > fewClusters : null
  const view = ['services', 'clusters', 'matrix'].includes(as) ? as : cluster || namespace || service ? 'services' : region || many ? 'clusters' : many === null ? '' : 'services'
  const path = '?' + new URLSearchParams(view === 'clusters' ? { region } : service ? { cluster, service, hops } : { cluster, namespace }).toString()
  return (
    <>
      <div class="way">
        <span class="views">{(['services', 'clusters', 'matrix'] as const).map((v) => <Link key={v} to={{ page: 'map', query: { as: v } }} aria-current={v === view ? 'page' : undefined}>{t(v)}</Link>)}</span>
        {view === 'clusters' && region && <strong>{region}</strong>}
        {view === 'services' && <Selectors of={of} />}
      </div>
      {view === '' && <Live page="members">{() => null}</Live>}
      {view === 'matrix' && <Live page="matrix">{(d) => <MatrixPage data={d} />}</Live>}
      {view === 'clusters' && <Live key={'map' + path} page="map" path={path}>{(d) => <Clusters data={d} region={region} />}</Live>}
      {view === 'services' && <Live key={'graph' + path} page="graph" path={path}>{(d) => <ServiceGraph data={d} of={of} />}</Live>}
      {view === 'services' && cluster && !service && <CallCharts query={{ cluster }} />}
    </>
  )
}

/** A longer list of services is cut; the namespace selector narrows it. */
const mostOptions = 1000

function Selectors({ of }: { of: Selection }) {
  const [services, offer] = useState<Pages['services']['items']>([])
  useEffect(() => { void once('services').then((all) => offer(all.items.filter((s) => s.namespace)), () => {}) }, []) // the graph reports failures
  const select = (key: keyof Selection, title: string, none: string, options: string[], also: Partial<Selection> = {}) => (
    <label>{title} <select name={key} value={of[key]} onChange={(e) => {
      const next = { ...of, ...also, [key]: e.currentTarget.value }
      go({ page: 'map', query: { as: 'services', all: route.value.query['all'] ?? '', ...next, hops: next.service && next.hops } })
    }}>
      {none && <option value="">{none}</option>}
      {[...new Set([...options.slice(0, mostOptions), of[key]])].filter(Boolean).map((o) => <option key={o} value={o}>{o}</option>)}
    </select></label>
  )
  return (
    <>
      {select('cluster', t('cluster'), t('allClusters'), members.value?.clusters.map((m) => m.name) ?? [])}
      {select('namespace', t('namespace'), t('allNamespaces'), [...new Set(services.map((s) => s.namespace))], { service: '' })}
      {select('service', t('focus'), t('noFocus'), services.filter((s) => !of.namespace || s.namespace === of.namespace).map((s) => s.namespace + '/' + s.name))}
      {of.service && select('hops', t('hops'), '', ['1', '2', '3', '4'])}
    </>
  )
}

function Clusters({ data, region }: { data: Pages['map']; region: string }) {
  const l = language.value
  const words = { rate: (rps: number | null) => rate(rps, l), clusters: (n: number) => t('regionOf', { n: whole(n, l) }), ink: inkOf, state: (c: Cluster) => (stateOf(c.name) === 'ready' ? '' : known(stateOf(c.name))) }
  const version = useMemo(() => ({}), [data, members.value])
  const shown = useMemo(() => (region && data.grouped ? data.clusters.filter((c) => c.region === region) : data.clusters), [data, region])
  const columns: Shown<Cluster>[] = [
    { key: 'name', title: t('cluster'), value: (c) => c.name, cell: (c) => <><Link to={{ page: 'map', query: { cluster: c.name } }}>{c.name}</Link>{c.self && <span class="quiet"> {t('here')}</span>}</> },
    { key: 'health', title: t('health'), value: (c) => worstFirst(c.health), cell: (c) => (c.state === 'ready' ? <Chip health={c.health} /> : <ClusterState name={c.name} otherwise={c.state} />) },
    { key: 'region', title: t('region'), minor: true, value: (c) => c.region },
    ...callColumns(shown),
    { key: 'state', title: t('state'), minor: true, value: (c) => known(stateOf(c.name) || c.state) },
    { key: 'trip', title: t('trip'), number: true, minor: true, value: (c) => c.roundTripMs, cell: (c) => milliseconds(c.roundTripMs, l) },
    { key: 'seen', title: t('seen'), number: true, minor: true, value: (c) => c.lastSeenSeconds, cell: (c) => c.self ? '' : c.lastSeenSeconds !== null && c.lastSeenSeconds < 10 ? t('justNow') : duration(c.lastSeenSeconds, l) },
  ]
  return (
    <>
      {drawable ? <Picture key={region} of={version} make={(w, h) => sceneOf(w, h, clusterSpots(data, region, w, h, words), data.roads)} say={onLine} about={about} notes={more(data.rest)} /> : <p class="quiet">{t('noPicture')}</p>}
      <Table name="clusters" rows={shown} columns={columns} id={(c) => c.name} order="health" text={(c) => [c.name, c.region, t(c.health)].join(' ')} empty={<p class="quiet">{t('none')}</p>} />
      <h2>{t('calls')}</h2>
      <Calls roads={data.roads} />
      <Command text={sh`isthmus edges --by-pair`} />
    </>
  )
}

interface Pair { from: string; to: string; requests: number; health: Health }

/** pairHealth is in the order of view.MatrixOf. */
const pairHealth: Health[] = ['well', 'failing', 'denying', 'degraded']

function MatrixPage({ data }: { data: Matrix }) {
  const pairs = useMemo(() => data.pairs.map(([from, to, requests, state]): Pair => ({ from: data.clusters[from] ?? '', to: data.clusters[to] ?? '', requests, health: pairHealth[state] ?? 'unknown' })), [data])
  const columns: Shown<Pair>[] = [
    { key: 'from', title: t('from'), value: (p) => p.from },
    { key: 'to', title: t('to'), value: (p) => p.to },
    { key: 'health', title: t('health'), value: (p) => worstFirst(p.health), cell: (p) => <Chip health={p.health} /> },
    { key: 'requests', title: t('requests'), number: true, value: (p) => p.requests, cell: (p) => whole(p.requests, language.value) },
  ]
  return (
    <>
      {drawable ? <MatrixPicture data={data} /> : <p class="quiet">{t('noPicture')}</p>}
      <Table name="calls" rows={pairs} columns={columns} id={(p) => p.from + ' ' + p.to} order="health" text={(p) => p.from + ' ' + p.to} empty={<Empty text={t('callsNone')} />} />
      <Command text={sh`isthmus edges --by-pair`} />
    </>
  )
}
