// The edges of the map, in words and as a table.
import type { Road } from '../data'
import { self } from '../feed'
import { milliseconds, rate, whole } from '../format'
import type { Line, Spot } from '../map/scene'
import { unreachable } from '../members'
import { Chip, hostName } from '../parts'
import { Table, type Shown } from '../table'
import { language, t } from '../text'
import { denied } from './denials'
import { worstFirst } from './services'
import { loadText, sessionColumns } from './sessions'

/** nameOf is a place as people read it. */
export function nameOf(place: string): string {
  const [cluster = '', namespace, name] = place.split('/')
  if (name === undefined) return namespace ?? place
  if (!name) return cluster === self.value ? t('anonymous') : `${t('otherClients')} (${t('hiddenNode')}) · ${cluster}`
  return [namespace, hostName(name)].filter(Boolean).join('/') + ' · ' + (cluster || t(namespace ? 'nobody' : 'outside'))
}

/** told is what both ends have counted of a road, and how far lost calls got. */
function told(r: Road): string {
  const l = language.value
  const parts = [`${nameOf(r.from)} → ${nameOf(r.to)}: ${t(r.health)}, ${loadText(r)}.`, t('counted', { attempts: whole(r.attempts, l), received: whole(r.received, l) })]
  if (r.errors) parts.push(t('failedThere', { n: whole(r.errors, l) }))
  for (const [key, n] of [['edgeInterrupted', r.interrupted], ['edgeDenied', r.denied], ['edgeRateLimited', r.rateLimited], ['edgeMtlsFailed', r.mtlsFailed]] as const) if (n) parts.push(t(key, { n: whole(n, l) }))
  if (r.lost) parts.push(t('lostBetween', { n: whole(r.lost, l) }))
  if (r.errors && r.where) parts.push(t(r.where))
  return parts.join(' ')
}

export const about = (what: Spot | Line) => ('road' in what ? told(what.road) : [what.label, !unreachable(what.id) && t(what.health), what.inside, what.sub].filter(Boolean).join(' · '))
export const onLine = (l: Line) => loadText(l.road) + (l.road.errors ? ' · ' + t('failedOnEdge', { n: whole(l.road.errors, language.value) }) : '') + (denied(l.road) ? ' · ' + t('deniedOnEdge', { n: whole(denied(l.road), language.value) }) : '')
export const more = (n: number): string[] => (n > 0 ? [t('moreRoads', { n: whole(n, language.value) })] : [])

/** Calls are the lines of the picture, as a table. */
export function Calls({ roads }: { roads: Road[] }) {
  const l = language.value
  const columns: Shown<Road>[] = [
    { key: 'from', title: t('from'), value: (r) => nameOf(r.from) },
    { key: 'to', title: t('to'), value: (r) => nameOf(r.to) },
    { key: 'health', title: t('health'), value: (r) => worstFirst(r.health), cell: (r) => <Chip health={r.health} /> },
    { key: 'rate', title: t('rate'), number: true, value: (r) => r.rps, cell: (r) => rate(r.rps, l) },
    { key: 'errors', title: t('errors'), number: true, value: (r) => r.errors, cell: (r) => <span class={r.errors ? 'bad' : ''} title={r.where && t(r.where)}>{whole(r.errors, l)}</span> },
    { key: 'denied', title: t('deniedCalls'), number: true, value: denied, cell: (r) => <span class={denied(r) ? 'bad' : ''}>{whole(denied(r), l)}</span> },
    { key: 'attempts', title: t('attempts'), number: true, minor: true, value: (r) => r.attempts, cell: (r) => whole(r.attempts, l) },
    { key: 'received', title: t('received'), number: true, minor: true, value: (r) => r.received, cell: (r) => whole(r.received, l) },
    { key: 'lost', title: t('lost'), number: true, minor: true, value: (r) => r.lost, cell: (r) => whole(r.lost, l) },
    ...sessionColumns(roads, [{ key: 'p99', title: t('p99'), number: true, minor: true, value: (r) => r.p99Ms, cell: (r) => milliseconds(r.p99Ms, l) }]),
  ]
  return <Table name="calls" rows={roads} columns={columns} id={(r) => r.from + ' ' + r.to} order="from" own="by" empty={<p class="quiet">{t('callsNone')}</p>} />
}
