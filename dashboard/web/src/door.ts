// How a browser logs in. A session has a cookie that no script sees, and a secret that all tabs of this origin share.
import { signal } from '@preact/signals'

const kept = 'isthmus-secret'

/** Session describes a shared dashboard: the ways to sign in, and the user if there is one. */
export interface Session { oidc: boolean; token: boolean; user?: string; namespaces?: string[] }

/** session is null in a local dashboard. */
export const session = signal<Session | null>(null)
/** failed is true after the OIDC provider's response was rejected. */
export const failed = signal(false)

export const secret = () => localStorage.getItem(kept) ?? ''
export const forget = () => localStorage.removeItem(kept)

async function describe(withSecret: string): Promise<Session | null> {
  const response = await fetch('/auth/session', { headers: { 'Isthmus-Page-Secret': withSecret } }).catch(() => null)
  return response?.headers.get('Content-Type') === 'application/json' ? await response.json() as Session : null
}

/** redeem exchanges a token for a session, and returns the HTTP status. */
export async function redeem(path: string, token: string): Promise<number> {
  const response = await fetch(path, { method: 'POST', body: JSON.stringify({ token }) })
  if (response.ok) localStorage.setItem(kept, ((await response.json()) as { secret: string }).secret)
  return response.status
}

/** enter reports whether this tab is logged in. If it is not, it reloads once another tab logs in. */
export async function enter(tell: (inside: boolean) => void) {
  const fragment = new URLSearchParams(location.hash.slice(1))
  const [token, offered] = [fragment.get('token'), fragment.get('secret')]
  failed.value = fragment.has('failed')
  if (token || offered || failed.value) history.replaceState(null, '', location.pathname + location.search)
  if (token) await redeem('/login', token)
  if (offered && (await describe(offered))?.user) localStorage.setItem(kept, offered) // a link cannot replace a valid secret
  session.value = await describe(secret())
  addEventListener('storage', (e) => { if (e.key === kept && (session.value || !e.oldValue)) location.reload() })
  tell(session.value ? !!session.value.user : !!secret())
}

export async function signOut() {
  await fetch('/auth/logout', { method: 'POST', headers: { 'Isthmus-Page-Secret': secret() } })
  forget()
  location.reload()
}
