import { useEffect, useState } from 'preact/hooks'
import type { Pages } from './data'
import { once, type Failure } from './feed'

/** Asked is the last answer there was, and why there is no newer one. */
export interface Asked<T> { data: T | null; failure: Failure | null }

/** useAsked asks for a page now and then, while somebody sees this tab. What is about an hour needs no stream of its own, of which a browser has six. */
export function useAsked<P extends keyof Pages>(page: P, path: string, every: number, wanted = true): Asked<Pages[P]> {
  const [now, set] = useState<Asked<Pages[P]> & { path: string }>({ data: null, failure: null, path })
  useEffect(() => {
    let ended = false
    let timer = 0
    const look = async () => {
      clearTimeout(timer)
      if (document.hidden || !wanted) return
      try {
        const data = await once(page, path)
        if (!ended) set({ data, failure: null, path })
      } catch (e) {
        const failure = typeof (e as Failure).code === 'string' ? (e as Failure) : { code: 'gone', message: '', hint: 'isthmus dashboard' }
        if (!ended) set((s) => ({ data: s.path === path ? s.data : null, failure, path }))
      }
      if (!ended) timer = setTimeout(look, every)
    }
    void look()
    document.addEventListener('visibilitychange', look)
    return () => { ended = true; clearTimeout(timer); document.removeEventListener('visibilitychange', look) }
  }, [page, path, wanted])
  return now.path === path ? now : { data: null, failure: null }
}
