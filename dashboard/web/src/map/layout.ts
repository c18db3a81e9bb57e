import { Graph, layout } from '@dagrejs/dagre'
import type { Point } from '../pen'
import { box, edgeKey } from './scene'

// Positions of the service graph. Each cluster is a group; nodes without a cluster are outside all groups.

export interface Shape { nodes: { id: string; cluster: string }[]; edges: [from: string, to: string][] }

/** Frame is a rectangle, by its centre. */
export interface Frame extends Point { width: number; height: number }

export interface Placed {
  width: number
  height: number
  at: Map<string, Point>
  groups: Map<string, Frame>
  /** The edges that were routed around nodes, by edgeKey, each with a free place for its label. */
  routes: Map<string, { points: Point[]; label: Point }>
}

const gap = 12
const label = { width: 64, height: 2 } // edgesep adds the rest of its height
// Dagre's time grows much faster than the graph, and routed edges cannot be followed beyond this size anyway.
const mostRouted = 120
// Dagre stacks the groups, and more would not fit on a screen.
const mostStacked = 12
// A larger layout has no readable names when it is scaled to a screen.
const legible = { width: 4000, height: 2200 }

/** place lays out a small graph from left to right along its requests, and a large one as a grid of clusters. */
export function place(shape: Shape): Placed {
  if (shape.edges.length === 0 || shape.edges.length > mostRouted || new Set(shape.nodes.map((n) => n.cluster)).size > mostStacked) return tiled(shape)
  try {
    const roomy = layered(shape, 160)
    const out = roomy.width > legible.width / 2 ? layered(shape, 56) : roomy
    return out.width > legible.width || out.height > legible.height ? tiled(shape) : out
  } catch (error) {
    console.warn('the layered layout failed; using a grid', error)
    return tiled(shape)
  }
}

/** Block is nodes in rows, about as wide as high. */
function block(ids: string[]) {
  const columns = Math.max(1, Math.round(Math.sqrt((ids.length * (box.height + gap)) / (box.width + gap))))
  const [width, height] = [columns * (box.width + gap) - gap, Math.ceil(ids.length / columns) * (box.height + gap) - gap]
  const put = (centre: Point, at: Placed['at']) => ids.forEach((id, i) => at.set(id, {
    x: centre.x - width / 2 + (i % columns) * (box.width + gap) + box.width / 2,
    y: centre.y - height / 2 + Math.floor(i / columns) * (box.height + gap) + box.height / 2,
  }))
  return { width, height, put }
}

function blocks(nodes: Shape['nodes']) {
  const of = new Map<string, string[]>()
  for (const n of nodes) of.set(n.cluster, [...(of.get(n.cluster) ?? []), n.id])
  return [...of].map(([cluster, ids]) => ({ cluster, ...block(ids) }))
}

function layered({ nodes, edges }: Shape, ranksep: number): Placed {
  const g = new Graph({ compound: true })
  g.setGraph({ rankdir: 'LR', nodesep: gap, edgesep: 19, ranksep, marginx: 12, marginy: 20 })
  // The prefixes keep names apart: a cluster's clients have the cluster's name as their ID.
  const add = (key: string, cluster: string, size: { width: number; height: number }) => {
    g.setNode(key, { width: size.width, height: size.height })
    if (!cluster) return
    g.setNode('group ' + cluster, {})
    g.setParent(key, 'group ' + cluster)
  }
  const busy = new Set(edges.flat())
  const idle = blocks(nodes.filter((n) => !busy.has(n.id)))
  for (const n of nodes) if (busy.has(n.id)) add('node ' + n.id, n.cluster, box)
  for (const b of idle) add('idle ' + b.cluster, b.cluster, b)
  for (const [from, to] of edges) g.setEdge('node ' + from, 'node ' + to, { ...label, labelpos: 'c' })
  layout(g)
  const frame = (key: string): Frame => {
    const { x, y, width, height } = g.node(key) as Frame
    return { x, y, width, height }
  }
  const { width = 0, height = 0 } = g.graph() as { width?: number; height?: number }
  const out: Placed = { width, height, at: new Map(), groups: new Map(), routes: new Map() }
  for (const id of busy) out.at.set(id, frame('node ' + id))
  for (const b of idle) b.put(frame('idle ' + b.cluster), out.at)
  for (const { cluster } of nodes) if (cluster) out.groups.set(cluster, frame('group ' + cluster))
  const routed = edges.map(([from, to]) => ({ from, to, ...(g.edge('node ' + from, 'node ' + to) as Point & { points: Point[] }) }))
  const columns = new Map<number, number>() // widths by x
  const frames = [...[...busy].map((id) => frame('node ' + id)), ...idle.map((b) => frame('idle ' + b.cluster)), ...routed.map(({ x }) => ({ x, ...label }))]
  for (const f of frames) columns.set(f.x, Math.max(f.width, columns.get(f.x) ?? 0))
  for (const { from, to, points, x, y } of routed) {
    out.routes.set(edgeKey(from, to), { points: route([out.at.get(from)!, ...points.slice(1, -1), out.at.get(to)!], columns), label: { x, y } })
  }
  return out
}

/**
 * route connects dagre's waypoints, which are free only within their own column. The path crosses each column
 * horizontally and changes height between columns, so that it runs through no node or label.
 */
function route(waypoints: Point[], columns: Map<number, number>): Point[] {
  const [first, last] = [waypoints[0]!, waypoints.at(-1)!]
  const side = Math.sign(last.x - first.x)
  const stops = waypoints.filter((p) => columns.has(p.x))
  const curves = stops.slice(1).flatMap((to, i) => {
    const from = stops[i]!
    const [begin, end] = [from.x + (side * columns.get(from.x)!) / 2, to.x - side * (columns.get(to.x)! / 2 + (to === last ? 10 : 0))]
    return Array.from({ length: 17 }, (_, k) => { // a cubic Bézier curve with horizontal ends
      const t = k / 16
      return { x: begin + (end - begin) * t * (1.5 - 1.5 * t + t * t), y: from.y + (to.y - from.y) * t * t * (3 - 2 * t) }
    })
  })
  return [{ x: first.x + (side * box.width) / 2, y: first.y }, ...curves, { x: last.x - side * (box.width / 2 + 2), y: last.y }]
}

/** tiled puts the clusters in rows, in the order of the nodes. */
function tiled({ nodes }: Shape): Placed {
  const all = blocks(nodes)
  const [pad, apart] = [22, all.length > 12 ? 56 : 28] // titles keep their size when a large graph is scaled down
  const outer = (size: number) => size + 2 * pad + apart
  const widest = Math.sqrt(2.2 * all.reduce((area, b) => area + outer(b.width) * outer(b.height), 0))
  const out: Placed = { width: 1, height: 1, at: new Map(), groups: new Map(), routes: new Map() }
  let [x, y] = [0, 0]
  for (const b of all) {
    if (x > 0 && x + outer(b.width) / 2 > widest) [x, y] = [0, out.height]
    const centre = { x: x + outer(b.width) / 2, y: y + outer(b.height) / 2 }
    b.put(centre, out.at)
    if (b.cluster) out.groups.set(b.cluster, { ...centre, width: b.width + 2 * pad, height: b.height + 2 * pad })
    x += outer(b.width)
    out.width = Math.max(out.width, x)
    out.height = Math.max(out.height, y + outer(b.height))
  }
  return out
}
