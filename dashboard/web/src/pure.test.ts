import { describe, expect, test } from 'vitest'
import { parseEvents } from './event'
import { duration, milliseconds, moment, percent, precise, rate, unknown, whole } from './format'
import { format, parse, type Route } from './address'
import { catalogue } from './words/all'
import { drawChart } from './chart/draw'
import { alone, at as valueAt, bounds, latest, moments, parts, place, shown, times } from './chart/series'
import { svg } from './pen'
import { command, marks, moved, seconds, text } from './moment'
import { formatWeights, parseWeights, sums, type Weights } from './weights'
import { csv, matching, sorted, visible, type Column } from './rows'
import { option, sh, textOf } from './shell'

interface Row { name: string; rps: number | null }
const columns: Column<Row>[] = [{ key: 'name', title: 'Name', value: (r) => r.name }, { key: 'rate', title: 'Rate', value: (r) => r.rps }]
const rows: Row[] = [{ name: 'b', rps: 2 }, { name: 'a', rps: null }, { name: 'c', rps: 10 }]

describe('rows', () => {
  test('are ordered by number or name, and what is unknown comes last', () => {
    expect(sorted(rows, columns, 'rate').map((r) => r.name)).toEqual(['b', 'c', 'a'])
    expect(sorted(rows, columns, '-rate').map((r) => r.name)).toEqual(['c', 'b', 'a'])
    expect(sorted(rows, columns, 'name').map((r) => r.name)).toEqual(['a', 'b', 'c'])
    expect(sorted(rows, columns, 'nothing')).toBe(rows)
  })
  test('match if they have all words', () => {
    expect(matching(rows, (r) => r.name + ' shop', 'SHOP  b')).toEqual([rows[0]])
    expect(matching(rows, (r) => r.name, ' ')).toBe(rows)
  })
  test('are saved as a spreadsheet reads them, and no name becomes a formula', () => {
    const odd = [{ name: '=cmd|"x"', rps: null }, { name: 'a,b\nc', rps: -1 }]
    expect(csv(odd, columns)).toBe('Name,Rate\r\n"\'=cmd|""x""",\r\n"a,b\nc",-1\r\n')
  })
  test('of many only those on the screen are drawn', () => {
    expect(visible(10_000, 40, 4000, 800)).toEqual([90, 130])
    expect(visible(10_000, 40, 1e9, 800)[1]).toBe(10_000)
  })
})

describe('values', () => {
  test('that are unknown are never 0', () => {
    for (const f of [whole, rate, percent, milliseconds, duration]) expect(f(null, 'en')).toBe(unknown)
  })
  test('have a clock of 24 hours', () => {
    for (const hour of [0, 19]) expect(moment(new Date(2027, 0, 4, hour, 18, 9).toISOString(), 'en', new Date(2027, 0, 4))).toBe(`${hour || '00'}:18:09`)
  })
  test('are written as people read them', () => {
    expect([rate(0, 'en'), rate(0.01, 'en'), rate(2.34, 'en'), rate(1234.5, 'en')]).toEqual(['0/s', '<0.1/s', '2.3/s', '1,235/s'])
    expect([percent(1, 'en'), percent(0.99999, 'en'), percent(0.57, 'en')]).toEqual(['100%', '99.99%', '57%'])
    expect([milliseconds(0.31, 'en'), milliseconds(12.3, 'en'), milliseconds(12_345, 'en')]).toEqual(['0.3 ms', '12 ms', '12 s'])
    expect([duration(3, 'en'), duration(600, 'en'), duration(1e6, 'en')]).toEqual(['3 s', '10 min', '12 d'])
  })
})

describe('addresses', () => {
  test('give the same page when they are loaded again', () => {
    for (const r of [{ page: 'services', query: { q: 'a b&c', sort: '-rate' } }, { page: 'service', namespace: 'shop', name: 'reviews', query: {} }] as Partial<Route>[]) {
      const url = new URL(format(r), 'http://localhost')
      expect(parse(url.pathname, url.search)).toEqual({ namespace: '', name: '', ...r })
    }
  })
  test('that mean nothing give no page', () => {
    for (const path of ['/nothing', '/service/shop', '/services/shop', '/service/a/b/c', '/%E0%A4%A']) expect(parse(path, '').page).toBe('')
  })
})

describe('events', () => {
  test('are read whole', () => {
    const [told, rest] = parseEvents(': here\n\nevent: data\nid: 1.ab\ndata: {"a":1}\n\nevent: da')
    expect(told).toEqual([{ name: 'data', place: 1, id: '1.ab', data: '{"a":1}' }])
    expect(rest).toBe('event: da')
  })
  test('that newer data replace are left out, and no others', () => {
    const [told] = parseEvents('event: data\nid: 0.a\ndata: 1\n\nevent: data\nid: 1.b\ndata: 2\n\nevent: data\nid: 0.c\ndata: 3\n\nevent: change\nid: 0.d\ndata: 4\n\n')
    expect(told.map((t) => t.data)).toEqual(['2', '3', '4'])
  })
})

describe('values over time', () => {
  const line = (name: string, ...values: (number | null)[]) => ({ name, labels: null, values })
  const all = { start: 0, step: 30_000, end: 0, charts: [{ name: 'rate', expression: '', rest: 0, warnings: [], lines: [line('east', 1, null, 3), line('west', null, null, null)] }] }
  test('have gaps, and no zeros, where nothing was counted', () => {
    expect(times(all)).toEqual([0, 30, 60])
    expect(moments(all, () => 'Rate').rows[1]).toEqual({ at: '1970-01-01T00:00:30.000Z', 'Rate east': null, 'Rate west': null })
    expect(shown(all)).toEqual([0, 60])
    expect(shown({ ...all, charts: [{ ...all.charts[0]!, lines: [line('late', ...Array<null>(40).fill(null), 5, null, 6, 6)] }] })).toEqual([990, 1290])
    expect(alone([1, null, 2, 3, null, 4])).toEqual([0, 5])
    expect(all.charts[0]!.lines.map(bounds)).toEqual([[1, 3], [null, null]])
  })
  test('end at the time asked for, where an earlier value is not the current one', () => {
    expect(times({ ...all, end: 47_000 })).toEqual([0, 30, 47])
    const ended = line('dead', 5, 4, null)
    expect([valueAt(ended, null), latest(ended)]).toEqual([null, 1])
  })
  test('keep every digit of a count, and infinities', () => {
    expect([1_234_567, 0.000_123_46, -1234.5, Infinity].map((n) => precise(n, 'en'))).toEqual(['1,234,567', '0.0001235', '-1,234.5', '∞'])
    expect(bounds({ ...line('1/0', 1, null), infinite: { 1: 1 } })).toEqual([1, Infinity])
  })
  test('become SVG with axes and a legend, and gaps where nothing was counted', () => {
    const at = parts([1, 2, null, 4]).map((part) => part.map((x) => ({ x, y: 1 })))
    const line = { text: '<b>east', colour: 'red', dash: [8, 4], parts: at }
    const text = svg(drawChart({ title: 'Rate', when: 'today', left: 60, width: 400, height: 100, x: [{ at: 9, text: '12:00' }], y: [{ at: 50, text: '5/s' }], lines: [line] }, { text: 'black', quiet: 'grey', surface: 'white' }))
    expect([...text.matchAll(/<text[^>]*>([^<]*)/g)].map((m) => m[1])).toEqual(['Rate', 'today', '12:00', '5/s', '&#60;b&#62;east'])
    expect(text.match(/<path[^>]*stroke="red"[^>]*stroke-dasharray="8 4"/g)).toHaveLength(2) // a part of the line, and the legend's
    expect(text.match(/<circle/g)).toHaveLength(1)
  })
  test('are asked for by expressions whose faults have a place', () => {
    expect(place('sum(x\n by y)', '2:2: parse error: unexpected <by>')).toEqual(['sum(x\n ', 'by', ' y)'])
    expect(place('sum(', '1:5: parse error: unexpected end of input')).toEqual(['sum(', '', ''])
    expect(place('x', 'too many samples')).toBeNull()
  })
  test('are shown as commands that a shell reads as they are meant', () => {
    expect(textOf(sh`${'1h'} ${`rate(x{a="b'c"}[1m])`}`)).toBe(`1h 'rate(x{a="b'\\''c"}[1m])'`)
    expect(textOf(sh`a ${'b; c'} ${['$(d)', '', sh`-e ${'f g'}`]}`)).toBe("a 'b; c' '$(d)' '' -e 'f g'")
    expect(textOf(sh`a ${option('--b', '')} ${option('--c', 'd  e')} ${[]}`)).toBe("a --c 'd  e'")
    expect(textOf(sh`a ${'--admin=/x'} ${['-sum(x)']} --from ${'-'} ${option('--b', '-c')}`)).toBe("a ' --admin=/x' ' -sum(x)' --from - --b -c")
    expect(textOf(sh`${'a\\'} ${'b\x03\x1b[201~\r'}`)).toBe("'a'\\\\'' 'b  [201~ '")
  })
})

describe('weights', () => {
  test('are written as they are read', () => expect(formatWeights(parseWeights('v1=90,v2=10'))).toBe('v1=90,v2=10'))
  test('can be applied if they are whole parts of 100', () => {
    expect(sums({ v1: 90, v2: 10 })).toBe(true)
    for (const wrong of [{ v1: 90, v2: 20 }, { v1: 99.5, v2: 0.5 }, { v1: 110, v2: -10 }, {}] as Weights[]) expect(sums(wrong)).toBe(false)
  })
})

test('no two files have the same word', () => {
  const keys = catalogue.flatMap((c) => Object.keys(c.en))
  expect(keys.filter((k, i) => keys.indexOf(k) !== i)).toEqual([])
})

describe('a moment', () => {
  const noon = Date.UTC(2026, 4, 4, 12) / 1000
  test('is read as it is written, and nothing else is one', () => {
    expect(text(noon)).toBe('2026-05-04T12:00:00Z')
    expect(seconds(text(noon))).toBe(noon)
    for (const odd of [undefined, '', 'now', '10m', '2026-13-40T12:00:00Z', '2026-05-04', '2026-05-04T12:00:00Z<b>']) expect(seconds(odd)).toBe(null)
  })
  test('moves within what is known, and becomes now at its end', () => {
    expect(moved(null, -60, noon - 100, noon)).toBe(noon - 60)
    expect(moved(noon - 60, -60, noon - 100, noon)).toBe(noon - 100)
    expect(moved(noon - 60, 60, noon - 100, noon)).toBe(null)
  })
  test('is said to commands that know the past', () => {
    expect(textOf(command(sh`isthmus stat service`, text(noon)))).toBe('isthmus stat service --at 2026-05-04T12:00:00Z')
    expect(textOf(command(sh`isthmus stat service`, ''))).toBe('isthmus stat service')
    expect(textOf(command(sh`isthmus tap`, text(noon)))).toBe('isthmus tap')
  })
  test('has each mark once', () => {
    expect(marks([noon - 100, noon - 50, noon - 50.1, noon, noon + 5, noon - 900], noon - 100, noon)).toEqual([0, 50, 100])
  })
})
