import { useEffect, useState } from 'preact/hooks'
import type { Forecast, ForecastCluster, Loss, Losses, Moved } from '../data'
import { once, self } from '../feed'
import { outgrows } from '../forecast'
import { rate } from '../format'
import { Live } from '../live'
import { ClusterState, stateOf, unreachable } from '../members'
import { Command } from '../parts'
import { choose, route } from '../route'
import { option, sh } from '../shell'
import { Table, type Shown } from '../table'
import { known, language, t, type Key } from '../text'
import { loadText } from './sessions'

const kinds: [keyof Losses, Key][] = [['clusters', 'cluster'], ['zones', 'zone'], ['gateways', 'gateway'], ['links', 'link'], ['evictions', 'eviction']]

/** WhatIf shows where the calls of now would go, before anything is touched. */
export function WhatIf() {
  const { if: ifs = '', factor = '2' } = route.value.query
  const [all, know] = useState<Losses>()
  useEffect(() => { void once('losses').then(know, () => {}) }, []) // a change can be typed, too
  const few = all && all.clusters.length <= 8 ? all.clusters : [] // more of them are in a list, as the rest
  const chosen = ifs.split(/\s+/).filter(Boolean)
  const turn = (change: string) => choose({ if: (chosen.includes(change) ? chosen.filter((c) => c !== change) : [...chosen, change]).join(' ') })
  const query = new URLSearchParams(chosen.map((c) => ['if', c]))
  return (
    <>
      <div class="choices" role="group" aria-label={t('without')}>
        <span class="quiet">{t('without')}</span>
        {few.map((one) => <Switch key={one.change} of={one} on={chosen.includes(one.change)} turn={turn} />)}
        {all && kinds.map(([kind, title]) => all[kind].length > 0 && all[kind] !== few && (
          <select key={kind} aria-label={t(title)} value="" onChange={(e) => { turn(e.currentTarget.value); e.currentTarget.value = '' }}>
            <option value="">{t(title)}…</option>
            {all[kind].filter((one) => !chosen.includes(one.change)).map((one) => <option key={one.change} value={one.change}>{one.text}</option>)}
          </select>
        ))}
        {chosen.filter((c) => !few.some((one) => one.change === c)).map((c) => <Switch key={c} of={{ change: c, text: c }} on turn={turn} />)}
        <form onSubmit={(e) => { e.preventDefault(); choose({ if: String(new FormData(e.currentTarget as HTMLFormElement).get('if') ?? '') }) }}>
          <input name="if" aria-label={t('ifs')} placeholder="weight:shop/reviews:v2=50" defaultValue={ifs} key={ifs} autoComplete="off" />
          <button type="submit">{t('show')}</button>
        </form>
      </div>
      {chosen.length === 0 ? <p class="quiet">{t('whatifHint')}</p> : <Live key={query.toString()} page="whatif" path={'?' + query}>{(d) => <Answer data={d} factor={Number(factor) || 2} />}</Live>}
      {chosen.length > 0 && <Command text={sh`isthmus whatif ${chosen.flatMap((c) => option('--if', c))} ${option('--factor', factor === '2' ? '' : factor)}`} />}
    </>
  )
}

/** Switch takes one thing away, or gives it back. */
function Switch({ of, on, turn }: { of: Loss; on: boolean; turn: (change: string) => void }) {
  return <button type="button" aria-pressed={on} onClick={() => turn(of.change)}>{of.text}</button>
}

/** Named is a cluster's name, with its state unless it is ready. */
function Named({ cluster }: { cluster: string }) {
  return <>{cluster} {!['', 'ready'].includes(stateOf(cluster)) && <ClusterState name={cluster} otherwise="" />}</>
}

function Answer({ data, factor }: { data: Forecast; factor: number }) {
  const heavier = data.clusters.filter((c) => outgrows(c, factor)).map((c) => c.name)
  const lost = data.clusters.filter((c) => c.after > 0 && unreachable(c.name)).map((c) => `${c.name} (${known(stateOf(c.name))})`)
  const l = language.value
  const clusters: Shown<ForecastCluster>[] = [
    { key: 'name', title: t('cluster'), value: (c) => c.name, cell: (c) => <Named cluster={c.name} /> },
    { key: 'now', title: t('now'), number: true, value: (c) => c.before, cell: (c) => rate(c.before, l) },
    { key: 'then', title: t('then'), number: true, value: (c) => c.after, cell: (c) => rate(c.after, l) },
    { key: 'factor', title: t('factor'), number: true, value: (c) => c.factor, cell: (c) => c.factor === null ? '–' : <span class={c.factor > factor ? 'bad' : ''}>× {new Intl.NumberFormat(l, { maximumFractionDigits: 1 }).format(c.factor)}</span> },
  ]
  const moved: Shown<Moved>[] = [
    { key: 'caller', title: t('caller'), value: (m) => m.workload },
    { key: 'host', title: t('service'), value: (m) => m.host },
    { key: 'cluster', title: t('cluster'), value: (m) => m.cluster, cell: (m) => m.cluster ? <Named cluster={m.cluster} /> : <span class="bad">{t('nobody')}</span> },
    { key: 'now', title: t('now'), number: true, value: (m) => m.before, cell: (m) => loadText({ rps: m.before, openConnections: m.openBefore ?? 0 }) },
    { key: 'then', title: t('then'), number: true, value: (m) => m.after, cell: (m) => loadText({ rps: m.after, openConnections: m.openAfter ?? 0 }) },
  ]
  return (
    <>
      {data.unserved.length > 0 && <div class="banner" role="alert"><b>{t('unserved')}</b> {data.unserved.join(', ')}</div>}
      {lost.length > 0 && <div class="banner" role="alert"><b>{t('toLost')}</b> {lost.join(', ')}</div>}
      {heavier.length > 0 && <div class="banner" role="alert"><b>{t('heavier', { factor: String(factor) })}</b> {heavier.join(', ')}</div>}
      {data.refused.map((r) => <div class="banner" role="alert" key={r.workload + r.host}><b>{r.workload} → {r.host} {t('refused')}</b> {r.reason}</div>)}
      {self.value && <p class="quiet">{t('ownCalls', { cluster: self.value })}</p>}
      <label class="quiet limit">{t('limit')} <input type="number" class="short" min={1} step={0.1} value={factor} onChange={(e) => choose({ factor: e.currentTarget.value })} /></label>
      <Table name="clusters" rows={data.clusters} columns={clusters} id={(c) => c.name} order="name" empty={null} />
      <h2>{t('moved')}</h2>
      <Table name="calls" rows={data.moved} columns={moved} id={(m) => m.workload + m.host + ' ' + m.cluster} order="host" empty={<p class="quiet">{t('stays')}</p>} />
    </>
  )
}
