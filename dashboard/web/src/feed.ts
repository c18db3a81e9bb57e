import { signal, type Signal } from '@preact/signals'
import { apply } from './change'
import type { Pages } from './data'
import { forget, secret } from './door'
import { parseEvents } from './event'
import { seconds } from './moment'
import { route } from './route'

// One stream a tab, of all that it shows, while somebody can see it. It is read by fetch, for an EventSource cannot send our header. Where
// streams do not arrive, because something in front holds them back or a browser has too many tabs, the tab asks again and again.

export interface Failure { code: string; message: string; hint: string }

export interface Feed<T> {
  data: T | null
  /** Why there is no newer data. */
  failure: Failure | null
  /** The server itself does not answer. */
  gone: boolean
}

interface Followed { page: string; feed: Signal<Feed<unknown>>; id: string }

/** Outage is why the page is out of date, and since when. With 'page', only some of its data cannot be read. */
export interface Outage { of: 'server' | 'controlPlane' | 'page'; since: string; message: string }

export const outage = signal<Outage | null>(null)
export const locked = signal(false)
/** The cluster whose view this is; empty while that is not known. */
export const self = signal('')

const api = '/api/isthmus/v1/'
const pause = 2000 // before the server is asked again
const silence = 40_000 // it says something every 15 s
const held = 5000 // it says something at once
const rounds = 20 // of asking, before a stream is tried again
const nap = 10_000 // a clock that jumps so far has slept, and what the tab knows is old

const followed = new Set<Followed>()
let stop = new AbortController()
let wake = () => {}
let running = false

/** dated adds the selected time to a request. The server applies it, or fails with the code no_past. */
function dated(path: string): string {
  const at = route.peek().query['at']
  return seconds(at) === null ? path : `${path}${path.includes('?') ? '&' : '?'}at=${at}`
}

/** follow keeps a signal at what the server tells of a page, until the function that it gives is called. */
export function follow<P extends keyof Pages>(page: P, path = ''): [Signal<Feed<Pages[P]>>, () => void] {
  const about = page === 'status' ? page : dated(page + path) // the status has the range of the slider
  const one: Followed = { page: about, feed: signal<Feed<unknown>>({ data: null, failure: null, gone: false }), id: '' }
  followed.add(one)
  if (!running) {
    running = true
    document.addEventListener('visibilitychange', anew)
    watchClock()
    setTimeout(run, 0) // what else this page shows comes with it
  }
  setTimeout(anew, 0)
  return [one.feed as Signal<Feed<Pages[P]>>, () => { followed.delete(one); diagnose(); setTimeout(anew, 100) }]
}

let asked = '' // pages

/** anew ends what is under way if something else is to be asked for. */
function anew() {
  const wanted = document.hidden ? '' : [...followed].map((f) => f.page).join('\n')
  if (wanted === asked) return
  stop.abort()
  wake()
}

function watchClock() {
  let last = Date.now()
  setInterval(() => {
    const now = Date.now()
    if (now - last > nap) {
      asked = 'before it slept'
      anew()
    }
    last = now
  }, 1000)
}

const sleep = (ms: number) => new Promise<void>((done) => { wake = done; setTimeout(done, ms) })

async function run() {
  for (let polls = 0; ;) {
    const all = document.hidden ? [] : [...followed]
    asked = all.map((f) => f.page).join('\n')
    if (all.length === 0) {
      await new Promise<void>((done) => { wake = done })
      continue
    }
    const own = stop = new AbortController()
    const polling = polls > 0
    let rest = pause
    try {
      if (polling) {
        polls--
        const begun = Date.now()
        await ask(all, own)
        rest = Math.max(pause, 4 * (Date.now() - begun)) // where very many ask, each asks less often
      } else if (!(await read(all, own))) polls = rounds
    } catch (e) {
      if (own.signal.aborted && own.signal.reason !== silence) continue // something else is wanted
      if (!polling) polls = 1 // a broken stream does not prove that the server is gone
      if (polling || e === silence) for (const { feed } of all) feed.value = { ...feed.value, gone: true }
      diagnose()
    }
    if (!own.signal.aborted && polls !== rounds) await sleep(rest)
  }
}

/** diagnose sets outage. Every page follows the status, which needs only the control plane. */
function diagnose() {
  const stale = [...followed].map(({ page, feed }) => ({ page, ...feed.peek() })).filter((f) => f.gone || (f.failure && (f.data || f.page === 'status')))
  const of = stale.some((f) => f.gone) ? 'server' : stale.some((f) => f.page === 'status') ? 'controlPlane' : 'page'
  const [before, message] = [outage.peek(), stale[0]?.failure?.message ?? '']
  if (stale.length === 0) outage.value = null
  else if (before?.of !== of || before.message !== message) outage.value = { of, message, since: before?.since ?? new Date().toISOString() }
}

/** tell puts what has come where it is shown. */
function tell(one: Followed, name: string, data: unknown) {
  if (name === 'change') data = apply(one.feed.value.data, data as Parameters<typeof apply>[1])
  if (one.page === 'status' && name !== 'failure') self.value = (data as Pages['status']).cluster
  one.feed.value = name !== 'failure'
    ? { data, failure: null, gone: false }
    : { ...one.feed.value, failure: data as Failure, gone: false }
  diagnose()
}

/** get asks the server, and gives up when nothing has come for long. */
async function get(path: string, stop: AbortController, late: number): Promise<Response> {
  const timer = setTimeout(() => stop.abort(silence), late)
  const had = [...followed].filter((f) => f.id && ![...followed].some((g) => g.page === f.page && !g.id)).map((f) => f.id).join(',')
  try {
    const answer = await fetch(api + path, { signal: stop.signal, headers: { 'Isthmus-Page-Secret': secret(), ...(had && { 'Last-Event-ID': had }) } })
    if (answer.status === 401) {
      forget()
      locked.value = true
    }
    return answer
  } finally {
    clearTimeout(timer)
  }
}

/** ask gets the present data of pages. */
async function ask(all: Followed[], stop: AbortController) {
  await Promise.all(all.map(async (one) => {
    const answer = await get(one.page, stop, silence)
    const said = (await answer.json()) as { error?: unknown }
    one.id = ''
    tell(one, answer.ok ? 'data' : 'failure', answer.ok ? said : said.error)
  }))
}

/** read tells what events come, until the stream ends. It gives false if none gets through to this tab. */
async function read(all: Followed[], stop: AbortController): Promise<boolean> {
  if (typeof TextDecoderStream === 'undefined') return false
  const through = new AbortController()
  stop.signal.addEventListener('abort', () => through.abort(stop.signal.reason))
  let answer: Response
  try {
    answer = await get('stream?' + new URLSearchParams(all.map((f) => ['page', f.page])), through, held)
  } catch (e) {
    if (through.signal.reason === silence && !stop.signal.aborted) return false
    throw e
  }
  if (!answer.ok || !answer.body) return false // as when the tab follows more pages than a stream carries
  const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader()
  let late = held
  for (let rest = ''; ;) {
    const timer = setTimeout(() => through.abort(silence), late)
    let next
    try {
      next = await reader.read()
    } catch (e) {
      if (late === held && through.signal.reason === silence && !stop.signal.aborted) return false
      throw e
    } finally {
      clearTimeout(timer)
    }
    if (next.done) return true
    late = silence
    if (!next.value.includes('\n')) { // the middle of an event
      rest += next.value
      continue
    }
    const [events, more] = parseEvents(rest + next.value)
    rest = more
    for (const { name, place, id, data } of events) {
      const one = all[place]
      if (!one) continue
      one.id = id
      tell(one, name, JSON.parse(data))
    }
    for (const { feed } of all) { // it is there, and there is nothing newer
      if (feed.value.gone) feed.value = { ...feed.value, gone: false }
    }
    diagnose()
  }
}

/** once gives the present data of a page. It fails with a Failure if the server says why. */
export async function once<P extends keyof Pages>(page: P, path = ''): Promise<Pages[P]> {
  const answer = await get(dated(page + path), new AbortController(), silence)
  const said = (await answer.json()) as { error: Failure }
  if (!answer.ok) throw said.error
  return said as unknown as Pages[P]
}

/** items tells each event of a stream in which none stands for another, and why there are no more. It rests while nobody sees this tab, and ends with the function that it gives. */
export function items(path: string, tell: (name: string, data: unknown) => void, lost: () => void): () => void {
  let ended = false
  let own = new AbortController()
  const look = async () => {
    while (!ended) {
      if (document.hidden) await new Promise((done) => document.addEventListener('visibilitychange', done, { once: true }))
      own = new AbortController()
      try {
        await readItems(path, own, tell)
      } catch {
        if (!ended && !document.hidden) lost()
      }
      if (!ended) await new Promise((done) => setTimeout(done, pause))
    }
  }
  const hide = () => { if (document.hidden) own.abort() }
  document.addEventListener('visibilitychange', hide)
  void look()
  return () => { ended = true; own.abort(); document.removeEventListener('visibilitychange', hide) }
}

async function readItems(path: string, own: AbortController, tell: (name: string, data: unknown) => void) {
  const answer = await get(dated(path), own, silence)
  if (!answer.ok) return tell('failure', ((await answer.json()) as { error: Failure }).error)
  const reader = answer.body!.pipeThrough(new TextDecoderStream()).getReader()
  for (let rest = ''; ;) {
    const timer = setTimeout(() => own.abort(silence), silence)
    const { done, value } = await reader.read()
    clearTimeout(timer)
    if (done) return
    const [events, more] = parseEvents(rest + value)
    rest = more
    for (const { name, data } of events) tell(name, JSON.parse(data))
  }
}
