import type { Certificate, Happened, Root, Trust, TrustCluster } from '../data'
import { duration, moment, unknown, whole } from '../format'
import { Live } from '../live'
import { ClusterState, unreachable } from '../members'
import { Command } from '../parts'
import { sh } from '../shell'
import { Table, type Shown } from '../table'
import { known, language, t, type Key } from '../text'
import { eventReason } from './requests'
import { worstFirst } from './services'

const phases: Key[] = ['distribute', 'switch', 'soak', 'retire']

export function TrustPage({ data }: { data: Trust }) {
  const l = language.value
  // A rotation normally waits for every cluster in turn. One is behind only if it cannot follow.
  const following = (c: TrustCluster) => !!data.rotation && c.health === 'degraded' && !unreachable(c.name) && c.proxies?.away === 0
  const clusters: Shown<TrustCluster>[] = [
    { key: 'name', title: t('cluster'), value: (c) => c.name, cell: (c) => <>{c.name}{c.name === data.authority && <span class="quiet"> {known('authority')}</span>}</> },
    { key: 'state', title: t('state'), value: (c) => worstFirst(c.health), cell: (c) => (following(c) ? <span class="chip idle"><span aria-hidden="true">↻</span> {t('following')}</span> : <ClusterState name={c.name} otherwise={c.health === 'degraded' ? 'behind' : c.state} />) },
    { key: 'acked', title: t('trusting'), number: true, value: (c) => c.proxies && c.proxies.acked, cell: (c) => <Part of={c.proxies?.acked} all={c.proxies?.total} /> },
    { key: 'renewed', title: t('renewed'), number: true, value: (c) => c.proxies && c.proxies.reissued, cell: (c) => <Part of={c.proxies?.reissued} all={c.proxies?.total} /> },
    { key: 'away', title: t('away'), number: true, value: (c) => c.proxies && c.proxies.away, cell: (c) => <span class={c.proxies?.away ? 'bad' : ''}>{whole(c.proxies?.away, l)}</span> },
    { key: 'root', title: t('root'), minor: true, value: (c) => c.root, cell: (c) => <code class="whole">{c.root}</code> },
    { key: 'leaf', title: t('leaf'), minor: true, value: (c) => c.leafEnds, cell: (c) => moment(c.leafEnds, l) },
    { key: 'ca', title: t('caEnds'), minor: true, value: (c) => c.caEnds, cell: (c) => moment(c.caEnds, l) },
    { key: 'reported', title: t('age'), number: true, minor: true, value: (c) => c.reportedSeconds, cell: (c) => duration(c.reportedSeconds, l) },
  ]
  const roots: Shown<Root>[] = [
    { key: 'id', title: t('root'), value: (r) => r.id, cell: (r) => <code>{r.id}</code> },
    { key: 'state', title: t('state'), value: (r) => known(r.state) },
    { key: 'ends', title: t('ends'), value: (r) => r.ends, cell: (r) => moment(r.ends, l) },
    { key: 'issuer', title: t('certIssuer'), value: (r) => r.chain?.[0]?.issuer ?? t('selfSigned') },
    { key: 'key', title: t('keyLocation'), value: (r) => r.key || unknown },
  ]
  const chain = data.roots.flatMap((r) => (r.chain ?? []).map((c, i) => ({ ...c, root: r.id, id: `${r.id}/${i}` })))
  const certificates: Shown<Certificate & { root: string; id: string }>[] = [
    { key: 'root', title: t('root'), value: (c) => c.id, cell: (c) => <code>{c.root}</code> },
    { key: 'subject', title: t('certSubject'), value: (c) => c.subject },
    { key: 'ends', title: t('ends'), value: (c) => c.ends, cell: (c) => moment(c.ends, l) },
  ]
  return (
    <>
      {data.alarms.map((a) => <div class="banner" role="alert" key={a.message}>{a.message} <span class="quiet">{a.hint}</span></div>)}
      {!data.rotation && <Live page="events" quiet>{(d) => <Outcome events={d.items} />}</Live>}
      <ol class="phases" aria-label={t('phase')}>
        {phases.map((p) => <li key={p} aria-current={p === data.phase ? 'step' : undefined} class={phases.indexOf(p) < phases.indexOf(data.phase as Key) ? 'done' : ''}>{t(p)}</li>)}
      </ol>
      <p class="quiet">{data.rotation ? [t('rotating'), known(data.phase), data.rotation.paused && t('paused'), data.rotation.forced && t('forced'), t('begun', { time: moment(data.rotation.started, l) })].filter(Boolean).join(' · ') : t('noRotation')} · {t('document')} {data.document}</p>
      <Table name="clusters" rows={data.clusters} columns={clusters} id={(c) => c.name} order="name" empty={null} />
      {data.rotation && data.rotation.waitingFor.length > 0 && <Waiting of={data.rotation.waitingFor} />}
      <h2>{t('roots')}</h2>
      <Table name="roots" rows={data.roots} columns={roots} id={(r) => r.id} empty={null} />
      {data.issuer && <p class="quiet">{t('certifiedBy', { issuer: data.issuer })}</p>}
      {chain.length > 0 && <><h2>{t('corporateChain')}</h2><Table name="chain" rows={chain} columns={certificates} id={(c) => c.id} empty={null} /></>}
      {data.burnt.length > 0 && <><h2>{t('burnt')}</h2><ul>{data.burnt.map((b) => <li key={b.name}>{b.name} <span class="quiet">{moment(b.until, l)}</span></li>)}</ul></>}
      <Command text={sh`isthmus trust status`} />
    </>
  )
}

/** Outcome says how the last rotation ended. The newest event comes first. */
function Outcome({ events }: { events: Happened[] }) {
  const last = events.find((e) => e.reason === 'RotationDone' || e.reason === 'RotationAborted')
  if (!last) return null
  return <p class={'notice' + (last.warning ? ' degraded' : '')} role="status"><b>{t('lastRotation', { time: moment(last.last, language.value), outcome: eventReason(last) })}</b> {last.message}</p>
}

/** Waiting lists what a rotation waits for, with each cluster's proxies folded into one line. */
function Waiting({ of }: { of: NonNullable<Trust['rotation']>['waitingFor'] }) {
  const l = language.value
  const line = (w: (typeof of)[number]) => (
    <li key={w.cluster + w.proxy + w.message}>
      <b>{[w.cluster, w.proxy].filter(Boolean).join('/')}</b> {unreachable(w.cluster) && <><ClusterState name={w.cluster} otherwise="" /> </>}{w.message}
      {w.until && <span class="quiet"> ({t('until', { time: moment(w.until, l) })})</span>}
    </li>
  )
  const proxies = of.filter((w) => w.proxy)
  const folded = (cluster: string) => {
    const own = proxies.filter((w) => w.cluster === cluster)
    return own.length === 1 ? line(own[0]!) : <li key={cluster}><details><summary>{t('waitingProxies', { cluster, n: whole(own.length, l) })}</summary><ul>{own.map(line)}</ul></details></li>
  }
  return <><h2>{t('blocking')}</h2><ul>{of.filter((w) => !w.proxy).map(line)}{[...new Set(proxies.map((w) => w.cluster))].map(folded)}</ul></>
}

/** Part is a number of some, with a bar. */
function Part({ of, all }: { of: number | undefined; all: number | undefined }) {
  if (of === undefined || all === undefined) return <>{unknown}</>
  return <span class="part"><meter min={0} max={all || 1} value={of} aria-hidden="true" /> {of} / {all}</span>
}
