import type { JSX } from 'preact'
import { Link } from './parts'
import { all, places, type Place } from './places'
import { route } from './route'
import { t } from './text'

/** entries has the first page of each menu entry. */
const entries = all.filter(([, p], i) => p.menu && all.findIndex(([, other]) => other.menu === p.menu) === i)

function currentPlace(): Place | undefined {
  const { page } = route.value
  return page ? places[page] : undefined
}

export function Menu(): JSX.Element {
  const open = currentPlace()?.menu ?? currentPlace()?.under
  return <nav aria-label={t('menu')}>{entries.map(([page, { menu }]) => <Link key={page} to={{ page }} aria-current={menu === open ? 'page' : undefined}>{t(menu!)}</Link>)}</nav>
}

/** Tabs leads to the other pages of the open menu entry. */
export function Tabs(): JSX.Element | null {
  const menu = currentPlace()?.menu
  const tabs = all.filter(([, p]) => p.menu === menu)
  if (!menu || tabs.length < 2) return null
  return (
    <div class="views tabs" role="navigation" aria-label={t(menu)}>
      {tabs.map(([page]) => <Link key={page} to={{ page }} aria-current={page === route.value.page ? 'page' : undefined}>{t(page)}</Link>)}
    </div>
  )
}
