import { useMemo } from 'preact/hooks'
import { useAsked } from '../asked'
import { HistoryStart } from '../cursor'
import type { Chart, Charts } from '../data'
import { byteRate, milliseconds, rate } from '../format'
import { disconnected } from '../live'
import { Link } from '../parts'
import { choose, route } from '../route'
import { language, t, type Key } from '../text'
import { Numbers } from './numbers'
import { Plot } from './plot'

/** often is how many milliseconds apart the past hour is looked at: the control plane notes it as often. */
export const often = 10_000

/** seldom is for longer ranges, whose steps are minutes or hours. */
const seldom = 60_000

const titles: Record<string, Key> = { rate: 'rate', errors: 'failures', denied: 'deniedRate', bytes: 'byteRate', p50: 'half', p99: 'nearlyAll' }
const tcpTitles: Record<string, Key> = { rate: 'closedConnections', errors: 'failedConnects' }

const isLatency = (c: Chart) => c.name === 'p50' || c.name === 'p99'

/** named says who it is that Prometheus' labels call unknown. */
function named(all: Charts, who: string): Charts {
  return { ...all, charts: all.charts.map((c) => ({ ...c, lines: c.lines.map((l) => (l.name === 'unknown' ? { ...l, name: who } : l)) })) }
}

/** CallCharts are the calls to a service or to a cluster: of the last hour, or of longer if the control plane has a Prometheus. */
export function CallCharts({ query, tcp }: { query: { namespace: string; name: string } | { cluster: string }; tcp?: boolean }) {
  const { since = '1h', at } = route.value.query
  const { data: told, failure } = useAsked('charts', '?' + new URLSearchParams({ ...query, since }), since === '1h' ? often : seldom)
  const spans = [...new Set(['1h', ...told?.spans ?? [], since])]
  const who = t('cluster' in query ? 'anonymous' : 'nobody')
  const data = useMemo(() => told && named(told, who), [told, who])
  const l = language.value
  const title = (c: Chart) => t((tcp && tcpTitles[c.name]) || titles[c.name]!)
  return (
    <section>
      <h2>{t(since === '1h' && !at ? 'lastHour' : 'callHistory')} <span class="quiet">{t('cluster' in query ? 'byCaller' : 'byCluster')}</span></h2>
      {told && !told.spans && <HistoryStart ofMetrics />}
      {spans.length > 1 && <p><label>{t('since')} <select value={since} onChange={(e) => choose({ since: e.currentTarget.value })}>{spans.map((s) => <option key={s}>{s}</option>)}</select></label></p>}
      {[...new Set(data?.charts.flatMap((c) => c.warnings))].map((w) => <p class="quiet" key={w}>{w}</p>)}
      {failure && !disconnected() && <p class="quiet" role="status">{failure.message || t('lostServer')}</p>}
      {!data ? !failure && <p class="quiet" role="status">{t('connecting')}</p> : (
        <>
          <div class="charts">{data.charts.map((c, i) => !(tcp && isLatency(c) && c.lines.length === 0) && (
            <figure key={c.name}>
              <figcaption><b>{title(c)}</b> <Link to={{ page: 'query', query: { expression: c.expression, since } }}>{t('askMore')}</Link></figcaption>
              {c.lines.length ? <Plot data={data} which={i} name={c.name} finest={c.name === 'bytes' ? 10 : 0.1} title={`${'cluster' in query ? query.cluster : `${query.namespace}/${query.name}`} · ${title(c)}`} say={(v) => (c.name === 'bytes' ? byteRate(v ?? undefined, l) : (isLatency(c) ? milliseconds : rate)(v, l))} /> : <p class="quiet">{t('noValues')}</p>}
            </figure>
          ))}</div>
          <Numbers data={data} name="calls" title={title} />
        </>
      )}
    </section>
  )
}
