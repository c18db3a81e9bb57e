import { useState } from 'preact/hooks'
import type { Destination, Kept, Pages, Split } from '../data'
import { sh } from '../shell'
import { whole } from '../format'
import { Live } from '../live'
import { Command, Link } from '../parts'
import { choose, route } from '../route'
import { Table, type Shown } from '../table'
import { language, t } from '../text'
import { formatWeights, parseWeights, sums, together, type Weights } from '../weights'
import { Difference } from './difference'
import { DraftPage } from './draft'
import { appliedVersion, Said, useWriter, type Writer } from './outcome'
import { Shares } from './shares'

/** RoutePage shows one object's routes, and shifts the traffic of each: weights are previewed, applied, and can be taken back. */
export function RoutePage({ data }: { data: Pages['route'] }) {
  const { namespace, name } = route.value
  const writer = useWriter(`route/${namespace}/${name}`)
  // The version that the user has reviewed. After another's change, a position can mean another route.
  const [seen, review] = useState(data.version)
  const l = language.value
  const columns: Shown<Destination>[] = [
    { key: 'route', title: t('route'), minor: true, value: (d) => d.route },
    { key: 'matches', title: t('matches'), minor: true, value: (d) => d.match || t('takesAll') },
    { key: 'host', title: t('destination'), value: (d) => d.host, cell: (d) => <code>{d.host}</code> },
    { key: 'subset', title: t('subset'), value: (d) => d.subset },
    { key: 'weight', title: t('weight'), number: true, value: (d) => d.weight, cell: (d) => whole(d.weight, l) },
  ]
  return (
    <>
      <p class="facts"><Link to={{ page: 'routes' }}>← {t('allRoutes')}</Link> {data.hosts.map((h) => <code key={h}>{h}</code>)} <span>{t('versionNo', { version: String(data.version) })}</span></p>
      <Table name="destinations" rows={data.destinations} columns={columns} id={(d) => String(data.destinations.indexOf(d))} empty={null} />
      <Command text={sh`isthmus route get ${name.replace(':', '/')} -n ${namespace}`} />
      <h2>{t('shift')}</h2>
      {data.splits.length === 0 && <p class="quiet">{t('noSubsets')}</p>}
      {data.splits.map((s) => <Shift key={s.route} split={s} data={data} writer={writer} seen={seen} review={review} />)}
      {data.services.map((s) => <Shares key={s.namespace + '/' + s.name} {...s} />)}
      <h2>{t('history')}</h2>
      <History data={data} writer={writer} />
    </>
  )
}

interface ShiftProps { split: Split; data: Pages['route']; writer: Writer; seen: number; review: (version: number) => void }

/** Shift is the form of one route. The address names the route whose preview is open, and that preview follows the fields. */
function Shift({ split, data, writer, seen, review }: ShiftProps) {
  const { w = '', route: chosen = data.splits.length === 1 ? split.route : '' } = route.value.query
  const open = w !== '' && chosen === split.route
  const [typed, type] = useState<Weights>()
  const given = new Map(Object.entries(typed ?? (open ? parseWeights(w) : {})))
  const weights = Object.fromEntries(split.weights.map((x) => [x.subset, given.get(x.subset) ?? x.weight]))
  const [good, text] = [sums(weights), formatWeights(weights)]
  const outcome = writer.last?.from === split.route ? writer.last.outcome : undefined
  const edit = (next: Weights) => {
    type(next)
    writer.forget()
    if (open) choose({ w: formatWeights(next) })
  }
  const accept = (version: number) => {
    writer.forget()
    review(version)
  }
  const look = (e: SubmitEvent) => {
    e.preventDefault()
    accept(Math.max(seen, data.version)) // data can lag behind the user's own change
    choose({ route: split.route, w: text })
  }
  const end = () => {
    type(undefined)
    if (open) choose({ route: '', w: '' })
  }
  const apply = async () => {
    const version = await writer.send(split.route, { version: seen, route: split.route, weights: text })
    if (!version) return
    review(version)
    end()
  }
  const title = `${split.route} ${split.name}`.trim()
  return (
    <section class="split" aria-label={title}>
      <h3>{title} <span class="quiet">{split.match || t('takesAll')}</span></h3>
      <form class="weights" onSubmit={look}>
        {Object.entries(weights).map(([subset, weight]) => (
          <label key={subset}>{subset}
            <input type="number" min={0} max={100} step={1} required aria-label={t('weightOf', { subset })} value={weight} onInput={(e) => edit({ ...weights, [subset]: e.currentTarget.valueAsNumber || 0 })} />
          </label>
        ))}
        <span class={good ? 'quiet' : 'bad'} role="status">{t('together', { sum: String(together(weights)) })}{!good && '. ' + t('mustBe100')}</span>
        <button type="submit" disabled={!good}>{t('preview')}</button>
        {(open || typed) && <button type="button" class="plain" onClick={end}>{t('discard')}</button>}
      </form>
      {open && good
        ? <DraftPage key={text} of={split.route} weights={text} seen={seen} review={accept} busy={writer.busy} outcome={outcome} apply={() => void apply()} />
        : <Said outcome={outcome} />}
    </section>
  )
}

function History({ data, writer }: { data: Pages['route']; writer: Writer }) {
  const { namespace, name } = route.value
  const before = data.history[1]
  const outcome = writer.last?.from === 'history' ? writer.last.outcome : undefined
  const undone = appliedVersion(outcome) >= data.version // Undo would now redo the change
  const button = (to: number, text: string) => <button type="button" disabled={writer.busy} onClick={() => void writer.send('history', { version: data.version, to })}>{text}</button>
  return (
    <>
      <Said outcome={outcome} />
      <Live page="status" quiet>{(s) => (
        <ol class="history">{data.history.map((k, i) => (
          <li key={k.version}>
            <b>{t('versionNo', { version: String(k.version) })}</b>
            {s.writes && i === 0 && before && !undone && button(before.version, t('undo'))}
            {s.writes && i > (undone ? 0 : 1) && button(k.version, t('goBack', { version: String(k.version) }))}
            <Diff of={k} />
          </li>
        ))}</ol>
      )}</Live>
      <Command text={sh`isthmus route undo ${name.replace(':', '/')} -n ${namespace}`} />
    </>
  )
}

function Diff({ of }: { of: Kept }) {
  return of.diff ? <Difference text={of.diff} /> : <span class="quiet"> {t('oldest')}</span>
}
