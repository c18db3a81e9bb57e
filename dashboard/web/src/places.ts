import type { Key } from './text'

// The pages that there are: one line each.

export interface Place {
  /** How many parts the address has after the page's name: a namespace, a name. */
  parts: number
  /** Where the menu has it; a page without one is reached from another. */
  menu?: 'traffic' | 'routing' | 'mesh'
  /** What is pressed after g. */
  key?: string
  /** It knows nothing of the past. */
  present?: true
  /** The page that leads here, which the menu marks. */
  under?: Key
}

export const places = {
  services: { parts: 0, menu: 'traffic', key: 's' },
  service: { parts: 2, under: 'services' },
  access: { parts: 2, under: 'services', present: true },
  workloads: { parts: 0, menu: 'traffic', key: 'k', present: true },
  workload: { parts: 2, under: 'workloads', present: true },
  object: { parts: 2, present: true },
  map: { parts: 0, menu: 'traffic', key: 'm' },
  tap: { parts: 0, menu: 'traffic', key: 'l' },
  traces: { parts: 0, menu: 'traffic', key: 'r' },
  trace: { parts: 1, under: 'traces' },
  routes: { parts: 0, menu: 'routing', key: 'o' },
  route: { parts: 2, under: 'routes', present: true },
  gateways: { parts: 0, menu: 'routing', key: 'a', present: true },
  explain: { parts: 0, menu: 'routing', key: 'e' },
  whatif: { parts: 0, menu: 'routing', key: 'w', present: true },
  query: { parts: 0, menu: 'traffic', key: 'q' },
  federation: { parts: 0, menu: 'mesh', key: 'c', present: true },
  trust: { parts: 0, menu: 'mesh', key: 't' },
  proxies: { parts: 0, menu: 'mesh', key: 'p' },
  findings: { parts: 0, menu: 'mesh', key: 'f' },
  events: { parts: 0, menu: 'mesh', key: 'v' },
  changes: { parts: 0, menu: 'mesh', key: 'h' },
  settings: { parts: 0, menu: 'mesh' },
} satisfies Partial<Record<Key, Place>>

export type PageName = keyof typeof places

export const all = Object.entries(places) as [PageName, Place][]
