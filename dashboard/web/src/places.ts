import type { Key } from './text'

// The pages that there are: one line each.

export interface Place {
  /** How many parts the address has after the page's name: a namespace, a name. */
  parts: number
  /** The menu entry of which it is a tab. A page without one is reached from another. */
  menu?: Key
  /** What is pressed after g. */
  key?: string
  /** The menu entry that leads here. */
  under?: Key
}

export const places = {
  overview: { parts: 0, menu: 'overview', key: 'i' },
  services: { parts: 0, menu: 'services', key: 's' },
  service: { parts: 2, under: 'services' },
  access: { parts: 2, under: 'services' },
  workloads: { parts: 0, menu: 'services', key: 'k' },
  workload: { parts: 2, under: 'services' },
  object: { parts: 2 },
  map: { parts: 0, menu: 'map', key: 'm' },
  tap: { parts: 0, menu: 'requestsMenu', key: 'l' },
  traces: { parts: 0, menu: 'requestsMenu', key: 'r' },
  trace: { parts: 1, under: 'requestsMenu' },
  query: { parts: 0, menu: 'requestsMenu', key: 'q' },
  routes: { parts: 0, menu: 'routing', key: 'o' },
  route: { parts: 2, under: 'routing' },
  gateways: { parts: 0, menu: 'routing', key: 'a' },
  explain: { parts: 0, menu: 'routing', key: 'e' },
  whatif: { parts: 0, menu: 'routing', key: 'w' },
  federation: { parts: 0, menu: 'federation', key: 'c' },
  trust: { parts: 0, menu: 'federation', key: 't' },
  findings: { parts: 0, menu: 'diagnostics', key: 'f' },
  proxies: { parts: 0, menu: 'diagnostics', key: 'p' },
  events: { parts: 0, menu: 'callHistory', key: 'v' },
  changes: { parts: 0, menu: 'callHistory', key: 'h' },
  settings: { parts: 0, menu: 'settings' },
} satisfies Partial<Record<Key, Place>>

export type PageName = keyof typeof places

export const all = Object.entries(places) as [PageName, Place][]
