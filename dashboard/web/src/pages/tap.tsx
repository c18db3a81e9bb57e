import { useEffect, useState } from 'preact/hooks'
import type { Call, Tapped } from '../data'
import { items, type Failure } from '../feed'
import { clock, milliseconds } from '../format'
import { Command, Empty, Flags, Link } from '../parts'
import { choose, route } from '../route'
import { option, sh } from '../shell'
import { Table, type Shown } from '../table'
import { language, t, type Key } from '../text'

/** The page keeps so many of the newest requests, and the slowest of the older ones. */
const [most, slowest] = [200, 20]

const filters: [string, Key, string][] = [
  ['from', 'from', 'storefront'], ['to', 'to', 'reviews.shop'], ['status', 'status', '5xx'], ['method', 'method', 'GET'], ['path', 'path', '/'],
  ['min', 'minDuration', '500ms'],
]

interface Row extends Call { number: number; traced: boolean }
interface Seen { rows: Row[]; count: number; omitted: number; silent: Record<string, string>; failure: Failure | null; gone: boolean; open: boolean }

const nothing: Seen = { rows: [], count: 0, omitted: 0, silent: {}, failure: null, gone: false, open: false }

/** taken adds what was told, the newest first. */
function taken(s: Seen, told: Tapped): Seen {
  const traced = new Set(told.traced ?? [])
  const rows = traced.size ? s.rows.map((r) => (traced.has(r.traceId) ? { ...r, traced: true } : r)) : s.rows
  const fresh = told.calls.map((c, i) => ({ ...c, number: s.count + i, traced: false })).reverse()
  const all = [...fresh, ...rows]
  const slow = all.slice(most).sort((a, b) => b.tookMs - a.tookMs).slice(0, slowest)
  return { rows: [...all.slice(0, most), ...slow], count: s.count + told.calls.length, omitted: told.omitted, silent: { ...s.silent, ...told.silent }, failure: null, gone: false, open: true }
}

/** Tap shows calls as they happen. The stream is open only while somebody sees this. */
export function Tap() {
  const { query } = route.value
  const said = filters.map(([key]) => [key, query[key] ?? ''] as const).filter(([, value]) => value)
  const path = 'tap?' + new URLSearchParams(said.map((pair) => [...pair]))
  const [seen, see] = useState(nothing)
  const [resting, rest] = useState(false)
  useEffect(() => see(nothing), [path])
  useEffect(() => {
    if (resting) return
    return items(path, (kind, data) => see((s) => (kind === 'data' ? taken(s, data as Tapped) : { ...s, failure: data as Failure })), () => see((s) => ({ ...s, gone: true })))
  }, [path, resting])
  const ask = (e: SubmitEvent) => {
    e.preventDefault()
    choose(Object.fromEntries([...new FormData(e.currentTarget as HTMLFormElement)].map(([key, value]) => [key, String(value).trim()])))
  }
  if (seen.failure?.code === 'no_past') return <Empty text={t('noPast')} />
  return (
    <>
      <form class="ask" onSubmit={ask} key={path}>
        {filters.map(([key, title, hint]) => <label key={key}>{t(title)}<input name={key} defaultValue={query[key] ?? ''} placeholder={hint} autoComplete="off" /></label>)}
        <button type="submit">{t('show')}</button>
      </form>
      <p class="facts">
        <button type="button" aria-pressed={resting} onClick={() => rest(!resting)}>{t(resting ? 'resume' : 'pause')}</button>
        <span class="quiet" role="status">{resting ? t('resting') : ''}</span>
        <span class="quiet">{notes(seen).join(' · ')}</span>
      </p>
      {seen.gone ? <Empty text={t('lostServer')} command={sh`isthmus dashboard --allow-tap`} /> : seen.failure && <div class="banner" role="alert">{seen.failure.message} <span class="quiet">{seen.failure.hint}</span></div>}
      <Table name="requests" rows={seen.rows} columns={columns()} id={(c) => String(c.number)} order="-at" text={(c) => [c.from, c.to, c.service, c.method, c.path, c.status, c.flags].join(' ')}
        empty={seen.gone || seen.failure ? null : <Empty text={t(seen.open ? 'waitingCalls' : 'connecting')} />} />
      <Command text={sh`isthmus tap ${said.flatMap(([key, value]) => option('--' + key, value))}`} />
    </>
  )
}

/** notes say what is not in the list. */
function notes(s: Seen): string[] {
  const number = (n: number) => new Intl.NumberFormat(language.value).format(n)
  const out = Object.entries(s.silent).map(([cluster, why]) => t('silentCluster', { cluster, why }))
  if (s.count > most + slowest) out.unshift(t('newest', { n: number(most), slow: number(slowest) }))
  if (s.omitted > 0) out.push(t('omitted', { n: number(s.omitted) }))
  return out
}

function columns(): Shown<Row>[] {
  const l = language.value
  const exact = clock(l, { second: '2-digit', fractionalSecondDigits: 3 })
  const bad = (c: Row) => (c.status ?? 0) >= 500 || c.flags !== ''
  return [
    { key: 'at', title: t('began'), value: (c) => c.at, cell: (c) => (c.traced ? <Link to={{ page: 'trace', namespace: c.traceId }}>{exact.format(new Date(c.at))}</Link> : exact.format(new Date(c.at))) },
    { key: 'caller', title: t('caller'), minor: true, value: (c) => c.from, cell: (c) => c.from || t('anonymous') },
    { key: 'request', title: t('request'), value: (c) => `${c.method} ${c.path}`.trim(), cell: (c) => <><span class="quiet">{c.service.split('.')[0]}</span> {c.method} {c.path}</> },
    { key: 'status', title: t('status'), value: (c) => c.status, cell: (c) => <span class={bad(c) ? 'bad' : ''}>{c.status ?? '–'}{c.grpc && '/' + c.grpc}<Flags of={c.flags} /></span> },
    { key: 'server', title: t('server'), value: (c) => c.to, cell: (c) => c.to || <span class="bad">{t('nobody')}</span> },
    { key: 'took', title: t('took'), number: true, value: (c) => c.tookMs, cell: (c) => milliseconds(c.tookMs, l) },
    { key: 'seenBy', title: t('seenBy'), minor: true, value: (c) => t(c.seenBy === 'server' ? 'byServer' : 'bySource') },
  ]
}
