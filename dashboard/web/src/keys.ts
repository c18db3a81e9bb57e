import { signal } from '@preact/signals'
import { all, type PageName } from './places'
import { moved, seconds, text } from './moment'
import { choose, go, route, span } from './route'
import { t } from './text'

const byKey: Record<string, PageName> = Object.fromEntries(all.flatMap(([page, p]) => (p.key ? [[p.key, page]] : [])))

/** keys are those that the page listens to, with what they do. */
export function keys(): [string, string][] {
  return [['/', t('keySearch')], ['f', t('keyFilter')], ...Object.entries(byKey).map(([key, page]): [string, string] => ['g ' + key, `${t('keyGo')} ${t(page)}`]), ['[', t('keyEarlier')], [']', t('keyLater')], ['.', t('keyPresent')], ['?', t('keyHelp')]]
}

/** What is open over the page. */
export const searching = signal(false)
export const help = signal(false)

let before = ''

/** move looks at a time some seconds later or earlier. */
function move(by: number) {
  if (!span.value) return
  const to = moved(seconds(route.value.query['at']), by, span.value.from, span.value.now)
  choose({ at: to === null ? '' : text(to) })
}

/** listen goes where a key says, unless somebody writes. */
export function listen() {
  addEventListener('keydown', (e) => {
    const writes = e.target instanceof HTMLElement && e.target.matches('input:not([type=range], [type=checkbox]), select, textarea')
    if (writes || searching.value || help.value || e.ctrlKey || e.metaKey || e.altKey) return
    const place = before === 'g' ? byKey[e.key] : undefined
    before = e.key
    if (place) go({ page: place })
    else if (e.key === '?') help.value = true
    else if (e.key === '[' || e.key === ']') move(e.key === '[' ? -60 : 60)
    else if (e.key === '.') choose({ at: '' })
    else if (e.key === '/') { searching.value = true; e.preventDefault() }
    else if (e.key === 'f') {
      const filter = document.getElementById('filter')
      if (filter) { filter.focus(); e.preventDefault() }
    }
  })
}
