import type { Node, Pages } from '../data'
import type { Shape } from './layout'

/**
 * reshape returns the shape to lay out for a graph, or null if the previous layout still serves. Nodes and edges that
 * disappear cause no new layout. While a cluster is lost (frozen), neither do the edges that failover adds.
 */
export function reshape(before: Shape | null, g: Pages['graph'], frozen: boolean): Shape | null {
  const edges = g.roads.filter((r) => r.from !== r.to).map((r): [string, string] => [r.from, r.to])
  const nodes = g.nodes.map(({ id, cluster }) => ({ id, cluster }))
  if (!before) return { nodes, edges }
  const [placed, routed] = [new Set(before.nodes.map((n) => n.id)), new Set(before.edges.map(String))]
  if (nodes.every((n) => placed.has(n.id)) && (frozen || edges.every((e) => routed.has(String(e))))) return null
  if (!frozen) return { nodes, edges }
  // A new node needs a layout. The lost cluster's former edges keep it where it was, as far as possible.
  const all = new Map([...before.nodes, ...nodes].map((n) => [n.id, n]))
  return { nodes: [...all.values()].sort((a, b) => (a.id < b.id ? -1 : 1)), edges: [...before.edges, ...edges.filter((e) => !routed.has(String(e)))] }
}

/** stranded returns the IDs of the services in dead clusters that no other cluster runs. It needs the nodes of all clusters. */
export function stranded(nodes: Node[], dead: (cluster: string) => boolean): Set<string> {
  const services = nodes.filter((n) => n.kind === 'service' && n.total !== 0)
  const running = new Set(services.filter((n) => !dead(n.cluster)).map((n) => n.namespace + '/' + n.name))
  return new Set(services.filter((n) => !running.has(n.namespace + '/' + n.name)).map((n) => n.id))
}
