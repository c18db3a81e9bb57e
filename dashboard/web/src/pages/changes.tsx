import type { Changes, Difference } from '../data'
import { duration, moment, unknown } from '../format'
import { Live } from '../live'
import { text } from '../moment'
import { Command, Empty } from '../parts'
import { choose, route } from '../route'
import { option, sh } from '../shell'
import { stateName } from '../states'
import { Table, type Shown } from '../table'
import { known, language, t } from '../text'

const spans = [1, 5, 10, 30, 60]
const mostNamed = 10

/** ChangesPage compares the moment that is shown with an earlier one. */
export function ChangesPage() {
  const from = route.value.query['from'] ?? '10m'
  return (
    <>
      <div class="choices">
        <label>{t('compared')}{' '}
          <select value={from} onChange={(e) => choose({ from: e.currentTarget.value })}>
            {spans.map((m) => <option key={m} value={m + 'm'}>{t('earlier', { time: duration(m * 60, language.value) })}</option>)}
          </select>
        </label>
      </div>
      <Live key={from} page="changes" path={'?from=' + encodeURIComponent(from)}>{(d) => <List data={d} />}</Live>
    </>
  )
}

const shown = (d: Difference, value: string | null) => (value === null ? unknown : known(d.kind === 'Cluster' ? stateName(value) : value))

function List({ data }: { data: Changes }) {
  const l = language.value
  const columns: Shown<Difference>[] = [
    { key: 'kind', title: t('kind'), minor: true, value: (d) => d.kind, cell: (d) => known(d.kind) },
    { key: 'name', title: t('name'), value: (d) => d.name, cell: (d) => <><span class="narrow quiet">{known(d.kind)} {d.cluster}<br /></span><code class="long">{d.name}</code></> },
    { key: 'cluster', title: t('cluster'), minor: true, value: (d) => d.cluster },
    { key: 'before', title: t('was'), value: (d) => d.before, cell: (d) => shown(d, d.before) },
    { key: 'after', title: t('became'), value: (d) => d.after, cell: (d) => shown(d, d.after) },
  ]
  const [from, to] = [text(Date.parse(data.from) / 1000), data.to && text(Date.parse(data.to) / 1000)]
  return (
    <>
      <p class="quiet">{t('changesOf', { from: moment(from, l), to: to ? moment(to, l) : t('untilNow') })}</p>
      <Table name="changes" rows={data.items} columns={columns} id={(d) => JSON.stringify([d.kind, d.name, d.cluster, d.before, d.after])}
        text={(d) => [d.kind, known(d.kind), d.name, d.cluster, shown(d, d.before), shown(d, d.after)].join(' ')} empty={<Empty text={t('noChanges')} />} />
      {data.missing && <p class="quiet">{t('changesMissing', { clusters: data.missing.slice(0, mostNamed).join(', ') + (data.missing.length > mostNamed ? ', …' : '') })}</p>}
      {data.rest > 0 && <p class="quiet">{t('moreLeft', { n: String(data.rest) })}</p>}
      <Command text={sh`isthmus diff --from ${from} ${option('--to', to ?? '')}`} />
    </>
  )
}
