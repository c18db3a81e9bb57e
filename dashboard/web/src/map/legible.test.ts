import { expect, test } from 'vitest'
import { place, type Shape } from './layout'

/** shop spreads 30 services over three clusters, in tiers. Each is called by a service of the tier before, a third of them by two. */
function shop(tiers: number): Shape {
  const nodes = Array.from({ length: 30 }, (_, i) => ({ id: 's' + i, cluster: 'c' + (i % 7 === 0 ? (i + 1) % 3 : i % 3) }))
  const perTier = Math.ceil(nodes.length / tiers)
  const edges = nodes.slice(perTier).flatMap((n, i): Shape['edges'] => {
    const other = Math.floor(i / perTier) * perTier + ((i + 1) % perTier)
    return i % 3 === 0 ? [['s' + i, n.id], ['s' + other, n.id]] : [['s' + i, n.id]]
  })
  return { nodes, edges }
}

const [stageAt1440, tallest] = [1236, 1800]
// The scales at which a node still has both of its lines in 10 px, and its name alone in 11 px.
const [bothLines, nameOnly] = [10 / 12, 0.5]

test.each([[2, bothLines], [3, bothLines], [4, bothLines], [5, nameOnly], [6, nameOnly]])('30 services in %i tiers are legible at 1440 px', (tiers, least) => {
  const { width, height, routes } = place(shop(tiers))
  expect(routes.size, 'the edges are routed').toBeGreaterThan(0)
  expect(Math.min(stageAt1440 / width, tallest / height), `${width} × ${height}`).toBeGreaterThanOrEqual(least)
})
