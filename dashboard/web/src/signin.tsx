import { useSignal } from '@preact/signals'
import { failed, redeem, signOut, type Session } from './door'
import { t, type Key } from './text'
import './signin.css'

/** SignIn replaces any view until the user has signed in. The address stays, so that view opens afterwards. */
export function SignIn({ session }: { session: Session }) {
  const problem = useSignal<Key | null>(failed.value ? 'signInFailed' : null)
  const submit = async (e: SubmitEvent) => {
    e.preventDefault()
    const token = (e.currentTarget as HTMLFormElement).querySelector('input')!.value
    const status = await redeem('/auth/token', token).catch(() => 0)
    if (status === 200) location.reload()
    else problem.value = status === 401 ? 'tokenRejected' : 'signInFailed'
  }
  return (
    <main id="content" class="sign-in">
      <h1>Isthmus</h1>
      {problem.value && <p role="alert">{t(problem.value)}</p>}
      {session.oidc && <a href={'/auth/oidc?return=' + encodeURIComponent(location.pathname + location.search)}>{t('signInOIDC')}</a>}
      {session.token && (
        <form onSubmit={(e) => void submit(e)}>
          <label>{t('kubernetesToken')}<input type="password" autocomplete="off" required /></label>
          <button>{t('signIn')}</button>
          <code>kubectl create token SERVICEACCOUNT --audience isthmus-dashboard</code>
        </form>
      )}
    </main>
  )
}

/** Account names the user and the namespaces that they see. */
export function Account({ session }: { session: Session }) {
  const names = session.namespaces
  const sees = !names ? '' : names[0] === '*' ? t('seesAll') : names.length ? t('seesSome', { names: names.join(', ') }) : t('seesNone')
  return (
    <aside class="account" aria-label={t('account')}>
      <b>{session.user}</b><span title={sees}>{sees}</span><button onClick={() => void signOut()}>{t('signOut')}</button>
    </aside>
  )
}
