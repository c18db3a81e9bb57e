// What the views hide until it is asked for. Nothing that is in trouble is hidden.
import type { Graph, Health, Node, Service } from './data'

const systemNamespaces = new Set(['isthmus-system', 'istio-system', 'kube-system', 'kube-public', 'kube-node-lease'])

export const isSystem = ({ namespace, name }: { namespace: string; name: string }): boolean => systemNamespaces.has(namespace) || (namespace === 'default' && name === 'kubernetes')

export const inTrouble = ({ health }: { health: Health }): boolean => !['well', 'idle', 'unknown'].includes(health)

/** tidiedServices omits the system's services and the idle ones. If the user has only idle services, it keeps those. */
export function tidiedServices(all: Service[]): Service[] {
  const own = all.filter((s) => inTrouble(s) || !isSystem(s))
  return own.some((s) => s.health !== 'idle') ? own.filter((s) => s.health !== 'idle') : own
}

/** tidied omits the nodes without traffic, and the system's services that send none. A graph without traffic keeps the user's services. */
export function tidied(g: Graph, focus: string): Graph {
  const system = new Set(g.nodes.filter(isSystem).map((n) => n.id))
  const senders = new Set(g.roads.map((r) => r.from))
  const edges = g.roads.filter((r) => inTrouble(r) || !system.has(r.to) || senders.has(r.to))
  const active = new Set(edges.flatMap((r) => [r.from, r.to]))
  const shown = (n: Node) => inTrouble(n) || active.has(n.id) || `${n.namespace}/${n.name}` === focus || (active.size === 0 && !system.has(n.id))
  const nodes = g.nodes.filter(shown)
  return nodes.length === 0 ? g : { ...g, nodes, roads: edges }
}
