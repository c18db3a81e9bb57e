import { expect, test } from 'vitest'
import { tidied, tidiedServices } from './clutter'
import type { Graph, Health, Node, Road, Service } from './data'

function graph(nodes: Record<string, Health>, ...edges: [string, string, Health][]): Graph {
  return {
    nodes: Object.entries(nodes).map(([id, health]) => ({ id, namespace: id.split('/')[0], name: id.split('/')[1], health }) as Node),
    roads: edges.map(([from, to, health]) => ({ from, to, health }) as Road), rest: 0, beyond: 0,
  }
}

const nodes: Record<string, Health> = { 'shop/web': 'well', 'shop/db': 'well', 'shop/quiet': 'well', 'shop/crashed': 'down', 'kube-system/kube-dns': 'well', 'isthmus-system/ingress': 'unknown' }
const shown = (g: Graph, focus = '') => tidied(g, focus).nodes.map((n) => n.id)

test('the map hides idle and system nodes, but no gateway that sends and nothing that fails', () => {
  const g = graph(nodes, ['isthmus-system/ingress', 'shop/web', 'well'], ['shop/web', 'shop/db', 'well'], ['shop/web', 'kube-system/kube-dns', 'well'])
  expect(shown(g)).toEqual(['shop/web', 'shop/db', 'shop/crashed', 'isthmus-system/ingress'])
  expect(tidied(g, '').roads).toHaveLength(2)
  expect(shown(g, 'shop/quiet')).toContain('shop/quiet')
  expect(shown(graph(nodes, ['shop/web', 'kube-system/kube-dns', 'failing']))).toEqual(['shop/web', 'shop/crashed', 'kube-system/kube-dns'])
})

test('a map without traffic shows the services of the user', () => {
  expect(shown(graph(nodes))).toEqual(['shop/web', 'shop/db', 'shop/quiet', 'shop/crashed'])
})

test('the list hides idle and system services, but nothing that fails, and not all that the user has', () => {
  const listed = (services: Record<string, Health>) => tidiedServices(graph(services).nodes as unknown as Service[]).map((s) => s.name)
  expect(listed({ 'shop/web': 'well', 'shop/old': 'idle', 'kube-system/kube-dns': 'well', 'kube-system/metrics': 'down' })).toEqual(['web', 'metrics'])
  expect(listed({ 'shop/new': 'idle', 'default/kubernetes': 'well' })).toEqual(['new'])
})
