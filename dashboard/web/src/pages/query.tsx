import { useEffect, useState } from 'preact/hooks'
import { useAsked } from '../asked'
import { often } from '../chart/calls'
import { Numbers } from '../chart/numbers'
import { Plot } from '../chart/plot'
import { at, bounds, latest, place, times } from '../chart/series'
import type { Line, Metric, Pages } from '../data'
import { once, type Failure } from '../feed'
import { moment, precise } from '../format'
import { Command, Empty } from '../parts'
import { choose, route } from '../route'
import { sh } from '../shell'
import { Table, type Shown } from '../table'
import { language, t, type Key } from '../text'

const spans = ['5m', '15m', '30m', '1h', '6h', '24h', '168h', '720h']

/** Questions that people have, and how PromQL asks them. */
const examples: [Key, string][] = [
  ['askWhere', 'sum by (destination_cluster) (rate(istio_requests_total{reporter="source"}[1m]))'],
  ['askFailing', 'topk(10, sum by (destination_service_namespace, destination_service_name) (rate(istio_requests_total{reporter="source",response_code=~"0|5.."}[1m])) > 0)'],
  ['askSlow', 'topk(10, histogram_quantile(0.95, sum by (le, destination_service_name) (rate(istio_request_duration_milliseconds_bucket{reporter="source"}[5m]))))'],
  ['askOld', 'sum by (source_cluster, source_workload, destination_service_name) (rate(istio_requests_total{destination_version="v1"}[5m])) > 0'],
  ['askLost', 'clamp_min(1 - sum by (source_cluster, destination_cluster) (rate(istio_requests_total{reporter="destination"}[5m])) / sum by (source_cluster, destination_cluster) (rate(isthmus_request_attempts_total{destination_cluster!="unknown"}[5m])), 0)'],
  ['askTrip', 'isthmus_federation_round_trip_seconds'],
]

/** Query answers questions in PromQL. */
export function Query() {
  const { expression = '', since = '1h' } = route.value.query
  const ask = (e?: Event) => {
    e?.preventDefault()
    const form = document.getElementById('query') as HTMLFormElement
    choose(Object.fromEntries([...new FormData(form)].map(([key, value]) => [key, String(value).trim()])))
  }
  const enter = (e: KeyboardEvent) => { if (e.key === 'Enter' && !e.shiftKey) ask(e) }
  return (
    <>
      <form id="query" class="ask query" onSubmit={ask} key={expression + since}>
        <label>{t('expression')}<textarea name="expression" rows={3} defaultValue={expression} spellcheck={false} onKeyDown={enter} required /></label>
        <label>{t('since')}<select name="since" defaultValue={since}>{[...new Set([...spans, since])].map((s) => <option key={s} selected={s === since}>{s}</option>)}</select></label>
        <button type="submit">{t('run')}</button>
      </form>
      {expression && <Answer expression={expression} since={since} />}
      <h2>{t('examples')}</h2>
      <ul class="examples">{examples.map(([key, text]) => <li key={key}><button type="button" onClick={() => choose({ expression: text })}>{t(key)}</button> <code>{text}</code></li>)}</ul>
      <MetricList />
      <Command text={expression ? sh`isthmus observe query ${expression} --since ${since}` : sh`isthmus observe query`} />
    </>
  )
}

function Answer({ expression, since }: { expression: string; since: string }) {
  const { data, failure } = useAsked('query', '?' + new URLSearchParams({ expression, since }), often)
  if (failure) return <Wrong expression={expression} failure={failure} />
  if (!data) return <p class="quiet" role="status">{t('connecting')}</p>
  return <Result data={data} />
}

/** Wrong shows what is wrong with an expression, and where. */
function Wrong({ expression, failure }: { expression: string; failure: Failure }) {
  const parts = place(expression, failure.message)
  return (
    <div class="banner" role="alert">
      {parts && <pre>{parts[0]}<mark>{parts[1] || ' '}</mark>{parts[2]}</pre>}
      {failure.message || t('lostServer')} <span class="quiet">{failure.hint}</span>
    </div>
  )
}

function Result({ data }: { data: Pages['query'] }) {
  const [chart] = data.charts
  const say = (v: number | null) => precise(v, language.value)
  const seconds = times(data)
  const lastAt = (l: Line) => (latest(l) < 0 ? null : new Date(seconds[latest(l)]! * 1000).toISOString())
  if (!chart || chart.lines.length === 0) return <Empty text={t('noValues')} />
  const labels = [...new Set(chart.lines.flatMap((l) => Object.keys(l.labels ?? {})))].sort()
  const same = (name: string) => chart.lines.length > 1 && chart.lines.every((l) => l.labels?.[name] === chart.lines[0]!.labels?.[name])
  const columns: Shown<Line>[] = [
    ...(labels.length ? labels : ['']).map((name): Shown<Line> => ({ key: name || 'series', title: name || t('series'), minor: same(name), value: (l) => l.labels?.[name] ?? '' })),
    { key: 'least', title: t('least'), number: true, minor: true, value: (l) => bounds(l)[0], cell: (l) => say(bounds(l)[0]) },
    { key: 'last', title: t('lastValue'), number: true, value: (l) => at(l, latest(l)), cell: (l) => say(at(l, latest(l))) },
    { key: 'lastAt', title: t('lastValueAt'), value: lastAt, cell: (l) => moment(lastAt(l), language.value) },
    { key: 'greatest', title: t('greatest'), number: true, minor: true, value: (l) => bounds(l)[1], cell: (l) => say(bounds(l)[1]) },
  ]
  return (
    <>
      {chart.warnings.map((w) => <p class="quiet" key={w}>{w}</p>)}
      <figure class="wide"><Plot data={data} which={0} name="query" title={chart.expression} say={say} /></figure>
      <Table name="series" saves rows={chart.lines} columns={columns} id={(l) => JSON.stringify(l.labels)} empty={null} />
      {chart.rest > 0 && <p class="quiet">{t('leftOut', { n: String(chart.rest) })}</p>}
      <Numbers data={data} name="query" title={() => ''} />
    </>
  )
}

/** MetricList are the names that there are; one that is pressed is asked about. */
function MetricList() {
  const [metrics, know] = useState<Metric[]>([])
  useEffect(() => { void once('metrics').then((m) => know(m.items), () => {}) }, []) // names can be typed, too
  if (metrics.length === 0) return null
  const ask = (m: Metric) => choose({ expression: m.type === 'counter' ? `sum(rate(${m.name}[1m]))` : m.type === 'histogram' ? `histogram_quantile(0.95, sum by (le) (rate(${m.name}_bucket[1m])))` : m.name })
  return (
    <details><summary>{t('metrics')} ({metrics.length})</summary>
      <ul class="examples">{metrics.map((m) => <li key={m.name}><button type="button" onClick={() => ask(m)}>{m.name}</button> <span class="quiet">{m.help}</span></li>)}</ul>
    </details>
  )
}
