import { render } from 'preact'
import { App } from './app'
import { enter, session } from './door'
import { locked } from './feed'
import { listen } from './keys'
import './style.css'
import { Account, SignIn } from './signin'

function Root() {
  if (!session.value) return <App />
  return locked.value ? <SignIn session={session.value} /> : <><App /><Account session={session.value} /></>
}

await enter((inside) => { locked.value = !inside })
listen()
render(<Root />, document.getElementById('app')!)
