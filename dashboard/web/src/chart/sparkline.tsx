import type { JSX } from 'preact'
import { useMemo } from 'preact/hooks'
import { useAsked } from '../asked'
import type { Health } from '../data'

type Values = (number | null)[]

/** mostServices is the number of series that a query returns. */
const mostServices = 200
const refresh = 30_000

// Clients and servers both count a call, so the larger count is right. A service without requests shows its bytes.
const service = 'destination_service_namespace, destination_service_name'
const rateOf = (metric: string) => `max by (${service}) (sum by (${service}, reporter) (rate(${metric}[1m])))`
const path = '?' + new URLSearchParams({ expression: `${rateOf('istio_requests_total')} or ${rateOf('istio_tcp_sent_bytes_total')}`, since: '15m', coarse: '1' }).toString()

/** useTrends returns each service's recent traffic, by NAMESPACE/NAME. It is null for a large mesh. */
export function useTrends(services: number): Map<string, Values> | null {
  const wanted = services <= mostServices
  const { data } = useAsked('query', path, refresh, wanted)
  const key = (labels: Record<string, string> | null) => `${labels?.['destination_service_namespace']}/${labels?.['destination_service_name']}`
  return useMemo(() => (wanted ? new Map(data?.charts[0]?.lines.map((l) => [key(l.labels), l.values])) : null), [data, wanted])
}

const [width, height] = [90, 22]

/** Sparkline draws values from zero to their maximum. */
export function Sparkline({ values = [], health }: { values: Values | undefined; health: Health }): JSX.Element | null {
  const top = Math.max(0, ...values.map((v) => v ?? 0))
  if (top === 0) return null
  const first = values.findIndex((v) => v !== null) // the time before it is unknown, not idle
  const x = (i: number) => ((i * width) / Math.max(1, values.length - 1)).toFixed(1)
  const points = values.map((v, i) => `${x(i)},${(height - 1 - ((v ?? 0) / top) * (height - 3)).toFixed(1)}`).slice(first).join(' ')
  return <svg class={'spark ' + health} width={width} height={height} aria-hidden="true"><polygon points={`${x(first)},${height} ${points} ${width},${height}`} /><polyline points={points} /></svg>
}
