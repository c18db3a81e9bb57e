import { Graph, layout } from '@dagrejs/dagre'
import type { Ask, Placed } from './flow'

// Callers stand to the left of whom they call. It takes up to half a second for 200 services, so it has a thread of its own.
addEventListener('message', (e: MessageEvent<Ask>) => {
  const g = new Graph()
  g.setGraph({ rankdir: 'LR', nodesep: 14, ranksep: 170, marginx: 12, marginy: 12 })
  g.setDefaultEdgeLabel(() => ({}))
  for (const id of e.data.nodes) g.setNode(id, { width: e.data.width, height: e.data.height })
  for (const [from, to] of e.data.edges) g.setEdge(from, to)
  layout(g)
  const { width = 0, height = 0 } = g.graph() as { width?: number; height?: number }
  const at: Placed['at'] = {}
  for (const id of e.data.nodes) {
    const { x, y } = g.node(id) as { x: number; y: number }
    at[id] = { x, y }
  }
  postMessage({ number: e.data.number, width, height, at } satisfies Placed & { number: number })
})
