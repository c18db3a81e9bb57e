import { describe, expect, test } from 'vitest'
import type { Node, Road } from '../data'
import { svg, type Point } from '../pen'
import type { Colours } from '../theme'
import { stranded } from './flow'
import { place, type Shape } from './layout'
import { paint } from './paint'
import { box, sceneOf, type Spot } from './scene'

const shapeOf = (edges: Shape['edges']): Shape => ({ nodes: [...new Set(edges.flat())].map((id) => ({ id, cluster: id.split('/')[0]! })), edges })
const fan = (from: string, to: string) => to.split(' ').map((id): [string, string] => [from, id])
const clusters = ['east', 'north', 'west']
const segments = (points: Point[]) => points.slice(1).map((b, i) => [points[i]!, b] as const)

/** shared is the length over which two horizontal or vertical segments look like one line. */
function shared([a, b]: readonly [Point, Point], [c, d]: readonly [Point, Point]): number {
  return Math.max(...([['x', 'y'], ['y', 'x']] as const).map(([along, across]) => {
    if (a[across] !== b[across] || c[across] !== d[across] || Math.abs(a[across] - c[across]) >= 5) return 0
    return Math.min(Math.max(a[along], b[along]), Math.max(c[along], d[along])) - Math.max(Math.min(a[along], b[along]), Math.min(c[along], d[along]))
  }))
}

describe.each([
  ['a shop', [...fan('east/ingress', 'east/web'), ...fan('east/web', 'east/a north/b north/c west/d'), ...fan('north/web', 'east/a north/a north/b north/c west/c west/d')]],
  ['every cluster calling every cluster', clusters.flatMap((from) => clusters.flatMap((to) => fan(from + '/web', `${to}/a ${to}/b`)))],
  ['a cycle and a long edge', [...fan('east/a', 'west/b north/c'), ...fan('west/b', 'north/c east/a'), ...fan('north/c', 'east/a /example.com')]],
])('the edges of %s', (_, edges) => {
  const { at, routes } = place(shapeOf(edges))
  test('run apart from each other', () => {
    expect(routes.size).toBe(edges.length)
    for (const [one, a] of routes) for (const [other, b] of routes) if (one < other) {
      expect(Math.max(...segments(a.points).flatMap((s) => segments(b.points).map((t) => shared(s, t)))), `${one} and ${other}`).toBeLessThanOrEqual(0)
    }
  })
  test('pass through their own label and no other', () => {
    for (const [key, { label }] of routes) {
      const hits = ([a, b]: readonly [Point, Point]) => Math.min(a.x, b.x) < label.x + 50 && Math.max(a.x, b.x) > label.x - 50 && Math.min(a.y, b.y) < label.y + 8 && Math.max(a.y, b.y) > label.y - 8
      expect([...routes].filter(([, r]) => segments(r.points).some(hits)).map(([k]) => k)).toEqual([key])
    }
  })
  test('start and end at the sides of their nodes', () => {
    for (const [key, { points }] of routes) key.split(' → ').forEach((id, i) => {
      const [node, end] = [at.get(id)!, points.at(-i)!]
      expect(Math.abs(end.x - node.x), key).toBeCloseTo(box.width / 2 + 2 * i)
      expect(Math.abs(end.y - node.y), key).toBeLessThan(node.height / 2)
    })
  })
})

test('a service is stranded if only dead clusters run it', () => {
  const nodes = ['west/shop/ledger', 'west/shop/web', 'east/shop/web', 'east/hr/ledger', 'east/shop/ledger'].map((id) => {
    const [cluster, namespace, name] = id.split('/')
    return { id, cluster, namespace, name, kind: 'service', total: id === 'east/shop/ledger' ? 0 : 1 } as Node
  })
  expect([...stranded(nodes, (cluster) => cluster === 'west')]).toEqual(['west/shop/ledger'])
  expect([...stranded(nodes, () => false)]).toEqual([])
})

test('a label names the other cluster, and what is dead differs by more than colour', () => {
  const colours = new Proxy({}, { get: (_, name) => (name === 'clusters' ? ['cluster'] : name) }) as Colours
  const spot = (id: string, x: number, more: Partial<Spot>): Spot => ({ id, label: id, sub: '', inside: '', health: 'well', x, y: 100, radius: 78, height: 38, room: 156, ...more })
  const draw = (more: Partial<Spot>) => {
    const spots = [spot('web', 100, { cluster: 'east' }), spot('ledger', 500, { cluster: 'west', ...more })]
    const scene = { ...sceneOf(900, 500, spots, [{ from: 'web', to: 'ledger', rps: 1, health: 'well' } as Road]), groups: [spot('west', 500, more)] }
    return svg({ width: 900, height: 500, ground: 'surface', draw: (pen) => paint(pen, scene, { scale: 1, x: 0, y: 0 }, 900, 500, colours, () => '1/s') })
  }
  const [well, dead, only] = [draw({}), draw({ dead: 'here' }), draw({ dead: 'everywhere' })]
  expect(well).toContain('>1/s → west<')
  expect(well).not.toMatch(/✕|down/)
  for (const text of ['>✕ west<', '>✕ ledger<', 'stroke="down" stroke-width="1" opacity="0.3"']) expect(dead).toContain(text)
  expect([dead, only].map((text) => /<rect[^>]*fill="down"/.test(text))).toEqual([false, true])
})
