import { places, type PageName } from './places'

// The state of a page is in its address, so that it can be loaded again and sent to somebody.

export interface Route {
  /** Empty if there is none of that name. */
  page: PageName | ''
  namespace: string
  name: string
  query: Record<string, string>
}

/** parse reads an address. One that means nothing gives the page "". */
export function parse(path: string, search: string): Route {
  const parts = path.split('/').filter(Boolean).map(decode)
  const query: Record<string, string> = {}
  new URLSearchParams(search).forEach((value, key) => { query[key] = value })
  const [page = 'overview', namespace = '', name = ''] = parts
  return { page: isPage(page) && Math.max(0, parts.length - 1) === places[page].parts ? page : '', namespace, name, query }
}

const isPage = (name: string): name is PageName => Object.hasOwn(places, name)

function decode(part: string): string {
  try {
    return decodeURIComponent(part)
  } catch {
    return ''
  }
}

/** format is the address of a route. */
export function format(r: Partial<Route>): string {
  const parts = [r.page ?? 'overview', r.namespace, r.name].filter((p): p is string => !!p).map(encodeURIComponent)
  const query = new URLSearchParams(Object.entries(r.query ?? {}).filter(([, value]) => value !== '')).toString()
  return '/' + parts.join('/') + (query && '?' + query)
}
