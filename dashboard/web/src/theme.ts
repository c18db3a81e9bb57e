import { computed, signal } from '@preact/signals'
import type { Health } from './data'

export type Theme = 'system' | 'light' | 'dark'

const kept = localStorage.getItem('theme')
export const theme = signal<Theme>(kept === 'light' || kept === 'dark' ? kept : 'system')

const prefersDark = matchMedia('(prefers-color-scheme: dark)')
const systemTheme = signal(prefersDark.matches ? 'dark' : 'light')
prefersDark.addEventListener('change', (e) => { systemTheme.value = e.matches ? 'dark' : 'light' })

/** scheme is the theme in effect. A canvas is drawn again when it changes. */
export const scheme = computed(() => (theme.value === 'system' ? systemTheme.value : theme.value))

export function colour(to: Theme) {
  localStorage.setItem('theme', to)
  theme.value = to
}

export type Colours = Record<Health | 'text' | 'quiet' | 'surface' | 'accent', string> & { clusters: string[] }

/** coloursOf reads those of the page's theme. */
export function coloursOf(e: Element): Colours {
  const probe = e.appendChild(document.createElement('i')) // which makes of a variable what it is in this theme
  const of = (name: string) => {
    probe.style.color = `var(--${name})`
    return getComputedStyle(probe).color
  }
  const out = {
    text: of('text'), quiet: of('quiet'), surface: of('surface'), accent: of('accent'),
    well: of('well'), degraded: of('degraded'), denying: of('degraded'), failing: of('failing'), down: of('down'), stale: of('stale'), unknown: of('quiet'), idle: of('quiet'),
    clusters: [0, 1, 2, 3, 4, 5].map((i) => of('line' + i)),
  }
  probe.remove()
  return out
}
