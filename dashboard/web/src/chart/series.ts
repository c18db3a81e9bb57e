import type { Chart, Charts, Line } from '../data'

// Values over time, as charts and tables want them. Nothing here knows of the page.

/** times of all values, in seconds. */
export function times({ start, step, end, charts }: Charts): number[] {
  const count = Math.max(0, ...charts.flatMap((c) => c.lines.map((l) => l.values.length)))
  return Array.from({ length: count }, (_, i) => Math.min(start + i * step, end || Infinity) / 1000)
}

/** shown are the first and the last moment that a chart shows: from when on anything is known, and at least five minutes. */
export function shown(all: Charts): [first: number, last: number] {
  const moments = times(all)
  const [first = 0, last = 0] = [moments[0], moments.at(-1)]
  const known = Math.min(...all.charts.flatMap((c) => c.lines.map((l) => l.values.findIndex((v) => v !== null))).filter((i) => i >= 0))
  return [Math.max(first, Math.min(moments[known] ?? first, last - 300)), last]
}

/** alone are the places of values that have none beside them, and make no line. */
export function alone(values: ArrayLike<number | null | undefined>): number[] {
  return parts(values).filter((p) => p.length === 1).flat()
}

/** parts are the places of values that stand beside each other: between gaps. */
export function parts(values: ArrayLike<number | null | undefined>): number[][] {
  const out: number[][] = []
  for (let i = 0; i < values.length; i++) {
    if (values[i] == null) continue
    if (i > 0 && values[i - 1] != null) out.at(-1)!.push(i)
    else out.push([i])
  }
  return out
}

/** at is the value at a place, or at the end of the chart. Unlike Line.values, it may be infinite. */
export function at(l: Line, place: number | null): number | null {
  const i = place ?? l.values.length - 1
  const sign = l.infinite?.[i]
  return sign ? sign * Infinity : l.values[i] ?? null
}

/** latest is the place of the last value that there is, or -1. */
export const latest = (l: Line): number => l.values.map((_, i) => at(l, i) !== null).lastIndexOf(true)

/** bounds are the least and the greatest value. */
export function bounds(l: Line): [number | null, number | null] {
  const known = l.values.map((_, i) => at(l, i)).filter((v) => v !== null)
  return known.length ? [known.reduce((a, b) => Math.min(a, b)), known.reduce((a, b) => Math.max(a, b))] : [null, null]
}

export interface Moment { at: string; [line: string]: string | number | null }

/** moments are rows of a table, the newest first: a column for each line of each chart. */
export function moments(all: Charts, title: (c: Chart) => string): { rows: Moment[]; columns: string[] } {
  const lines = all.charts.flatMap((c) => c.lines.map((l): [string, Line] => [[title(c), l.name].filter(Boolean).join(' '), l]))
  const rows = times(all).map((second, i) => {
    const row: Moment = { at: new Date(second * 1000).toISOString() }
    for (const [name, l] of lines) row[name] = at(l, i)
    return row
  })
  return { rows: rows.reverse(), columns: [...new Set(lines.map(([name]) => name))] }
}

/** place is where an expression is wrong, as the message says: "1:15: parse error: …". */
export function place(expression: string, message: string): [before: string, wrong: string, after: string] | null {
  const [, line, column] = /\b(\d+):(\d+): parse error/.exec(message) ?? []
  if (!line || !column) return null
  const start = expression.split('\n').slice(0, Number(line) - 1).reduce((n, l) => n + l.length + 1, 0) + Number(column) - 1
  const word = /^\s*(\w+|.)?/s.exec(expression.slice(start))?.[0] ?? ''
  return [expression.slice(0, start), word, expression.slice(start + word.length)]
}

/** stylesOf numbers the style of each line. A cluster's line has the cluster's number (else -1) in every chart; other lines get unused numbers. */
export function stylesOf(clusters: number[], members: number): number[] {
  let next = clusters.some((c) => c >= 0) || clusters.length === 1 ? members : 0
  return clusters.map((c) => (c >= 0 ? c : next++))
}

/** axisWidth is the room in pixels that the longest label of a value axis needs. */
export const axisWidth = (labels: string[] | null): number => 14 + 7.5 * Math.max(3, ...(labels ?? []).map((l) => l.length))

/** increments are the steps between marks that labels can tell apart. Large values have no decimals, and long times are whole seconds. */
export function increments(top: number, finest: number): number[] {
  const least = finest && (top >= 10_000 ? 1000 : top >= 10 ? 1 : finest)
  return Array.from({ length: 30 }, (_, i) => [1, 2, 5].map((n) => Number(`${n}e${i - 12}`))).flat().filter((step) => step >= least)
}
