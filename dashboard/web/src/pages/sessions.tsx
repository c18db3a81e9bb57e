import type { Sessions } from '../data'
import { byteRate, rate, whole } from '../format'
import type { Shown } from '../table'
import { language, t } from '../text'

/** sessionColumns adds the columns about sessions that some row has values for. They replace latency columns that are empty. */
export function sessionColumns<T extends Sessions>(rows: T[], latency: Shown<T>[] = []): Shown<T>[] {
  const l = language.value
  const all: Shown<T>[] = [
    { key: 'open', title: t('openSessions'), number: true, value: (r) => r.openConnections ?? 0, cell: (r) => whole(r.openConnections, l) },
    { key: 'bytes', title: t('byteRate'), number: true, minor: true, value: (r) => r.bytesPerSecond ?? 0, cell: (r) => byteRate(r.bytesPerSecond, l) },
    { key: 'interrupted', title: t('interrupted'), number: true, value: (r) => r.interrupted ?? 0, cell: (r) => <span class={r.interrupted ? 'bad' : ''}>{whole(r.interrupted, l)}</span> },
  ]
  const filled = (c: Shown<T>) => rows.some((r) => c.value(r))
  const shown = all.filter(filled)
  return shown.length > 0 ? [...latency.filter(filled), ...shown] : latency
}

/** loadText is a rate with the open connections. It omits a rate of 0 if there is other traffic. */
export function loadText(of: Sessions & { rps: number }): string {
  const l = language.value
  const open = of.openConnections && t('openCount', { n: whole(Math.max(1, Math.round(of.openConnections)), l) })
  return [of.rps > 0 && rate(of.rps, l), open].filter(Boolean).join(' · ') || (of.bytesPerSecond ? byteRate(of.bytesPerSecond, l) : rate(0, l))
}

export const hasLoad = (of: Sessions & { rps: number }) => Boolean(of.rps || of.openConnections || of.bytesPerSecond)
