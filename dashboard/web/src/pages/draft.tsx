import type { Applied, ForecastCluster, Pages, Shifted } from '../data'
import { percent, rate } from '../format'
import { Live } from '../live'
import { Command } from '../parts'
import { route } from '../route'
import { option, sh } from '../shell'
import { Table, type Shown } from '../table'
import { language, t } from '../text'
import type { Outcome } from '../write'
import { Difference } from './difference'
import { Said } from './outcome'

interface Actions {
  /** seen is the version that the user has reviewed. Any other must be reviewed before Apply works. */
  seen: number
  review: (version: number) => void
  busy: boolean
  outcome: Outcome<Applied> | undefined
  apply: () => void
}

/** DraftPage shows what other weights of one route would do, before anything is touched. */
export function DraftPage({ of, weights, ...actions }: { of: string; weights: string } & Actions) {
  const { namespace, name } = route.value
  return (
    <section class="draft" aria-label={t('preview')}>
      <Live page="draft" path={`/${namespace}/${name}?` + new URLSearchParams({ route: of, w: weights })}>{(d) => <Answer data={d} {...actions} />}</Live>
      <Command text={sh`isthmus route set-weight ${name.replace(':', '/')} -n ${namespace} ${weights} ${option('--route', of)}`} />
    </section>
  )
}

function Answer({ data, seen, review, busy, outcome, apply }: { data: Pages['draft'] } & Actions) {
  const l = language.value
  if (data.diff === '') return <><p role="status">{t('sameAsNow')}</p>{outcome && 'unknown' in outcome && <Said outcome={outcome} />}</>
  const stale = data.version !== seen
  const lost = data.shifts.some((s) => !s.cluster && s.then > s.now)
  const shifts: Shown<Shifted>[] = [
    { key: 'cluster', title: t('cluster'), value: (s) => s.cluster, cell: (s) => s.cluster || <span class="bad">{t('nobody')}</span> },
    { key: 'zone', title: t('zone'), minor: true, value: (s) => s.zone },
    { key: 'subset', title: t('subset'), value: (s) => s.subset },
    { key: 'now', title: t('now'), number: true, value: (s) => s.now, cell: (s) => percent(s.now, l) },
    { key: 'then', title: t('then'), number: true, value: (s) => s.then, cell: (s) => <span class="part"><meter min={0} max={1} value={s.then} aria-hidden="true" /> {percent(s.then, l)}</span> },
  ]
  const clusters: Shown<ForecastCluster>[] = [
    { key: 'name', title: t('cluster'), value: (c) => c.name },
    { key: 'now', title: t('now'), number: true, value: (c) => c.before, cell: (c) => rate(c.before, l) },
    { key: 'then', title: t('then'), number: true, value: (c) => c.after, cell: (c) => rate(c.after, l) },
  ]
  return (
    <>
      {data.unavailable
        ? <p class="quiet">{t('noShares')} {data.unavailable}</p>
        : <h3>{t('wouldGo', { from: data.from })} <code>{data.request}</code> <span class="quiet">{data.host}</span></h3>}
      <Table name="shifts" rows={data.shifts} columns={shifts} id={(s) => JSON.stringify([s.cluster, s.zone, s.subset])} order="-then" empty={null} />
      {data.clusters.length > 0 && <h3>{t('perCluster')}</h3>}
      <Table name="clusters" rows={data.clusters} columns={clusters} id={(c) => c.name} order="name" empty={null} />
      <h3>{t('wouldSay')}</h3>
      <Difference text={data.diff} />
      {data.findings.map((f) => <p key={f.code + f.path + f.message}><span class={'level ' + f.level}>{f.code}</span> {f.message}. <span class="quiet">{f.fix}</span></p>)}
      {(lost || data.unserved.length > 0) && <div class="banner" role="alert"><b>{t('wouldFail')}</b> {data.unserved.join(', ')}</div>}
      <div class="actions">
        <Live page="status" quiet>{(s) => s.writes
          ? <button type="button" class="act" disabled={busy || data.refused || stale} onClick={apply}>{t('apply')}</button>
          : <Command text={sh`isthmus dashboard --allow-writes`} label={t('onlyShows')} />}</Live>
        {data.refused && <div class="banner outcome" role="alert"><b>{t('wouldRefuse')}</b></div>}
        {stale && <div class="banner outcome" role="alert">{t('changedMeanwhile')} <button type="button" onClick={() => review(data.version)}>{t('lookAgain')}</button></div>}
        {!(stale && outcome && 'refused' in outcome) && <Said outcome={outcome} />}
      </div>
    </>
  )
}
