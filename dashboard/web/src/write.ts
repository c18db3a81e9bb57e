import { secret } from './door'

/** Refusal is why something was not changed, as commands say it. */
export interface Refusal { code: string; message: string; hint: string }

/** change has the server change something, and gives what became of it, or why not. */
export async function change<T>(path: string, what: object): Promise<{ done: T } | { refused: Refusal }> {
  try {
    const answer = await fetch('/api/isthmus/v1/' + path, { method: 'POST', headers: { 'Isthmus-Page-Secret': secret(), 'Content-Type': 'application/json' }, body: JSON.stringify(what) })
    const said = await answer.json() as T & { error: Refusal }
    return answer.ok ? { done: said } : { refused: said.error }
  } catch (e) {
    return { refused: { code: 'gone', message: String(e), hint: 'isthmus dashboard --allow-writes' } }
  }
}
