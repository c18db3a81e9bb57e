import { secret } from './door'

/** Refusal is why something was not changed, as commands say it. */
export interface Refusal { code: string; message: string; hint: string }

/** Outcome is what became of a change. If no response arrives, or the server fails, the change may or may not have been applied. */
export type Outcome<T> = { done: T } | { refused: Refusal } | { unknown: string }

/** change has the server change something. */
export async function change<T>(path: string, what: object): Promise<Outcome<T>> {
  try {
    const headers = { 'Isthmus-Page-Secret': secret(), 'Content-Type': 'application/json' }
    const answer = await fetch('/api/isthmus/v1/' + path, { method: 'POST', headers, body: JSON.stringify(what), signal: AbortSignal.timeout(60_000) })
    const said = await answer.json() as T & { error: Refusal }
    if (answer.ok) return { done: said }
    return answer.status < 500 ? { refused: said.error } : { unknown: said.error.message }
  } catch (e) {
    return { unknown: String(e) }
  }
}
