import { useSignal } from '@preact/signals'
import { useEffect } from 'preact/hooks'
import type { Past } from './data'
import { duration, moment } from './format'
import { marks, seconds, text } from './moment'
import { choose, route, span } from './route'
import { language, t } from './text'

/** Cursor chooses the time that all pages are about. Warnings of that time are marked. */
export function Cursor({ past }: { past: Past }) {
  const dragged = useSignal<number | null>(null)
  const [from, now] = [Date.parse(past.from) / 1000, Date.parse(past.now) / 1000]
  useEffect(() => { span.value = { from, now } }, [from, now])
  const l = language.value
  const at = seconds(route.value.query['at'])
  const shown = dragged.value ?? at ?? now
  const said = shown >= now ? t('present') : moment(text(shown), l)
  const set = (e: Event) => {
    const to = Number((e.currentTarget as HTMLInputElement).value)
    dragged.value = null
    choose({ at: to >= now ? '' : text(to) })
  }
  return (
    <div class="cursor">
      <span class="rail">
        {marks(past.warnings.map((w) => Date.parse(w.at) / 1000), from, now).map((m) => <i key={m} style={{ insetInlineStart: m + '%' }} />)}
        <input type="range" min={from} max={Math.max(now, from + 1)} step="1" value={shown} aria-label={t('moment')} aria-valuetext={said}
          onInput={(e) => { dragged.value = Number(e.currentTarget.value) }} onChange={set} />
      </span>
      <output>{said}</output>
      <button type="button" class={at === null ? 'away' : ''} onClick={() => choose({ at: '' })}>{t('toPresent')}</button>
    </div>
  )
}

/** Then says that the page is about the past. */
export function Then() {
  const at = seconds(route.value.query['at'])
  if (at === null) return null
  const ago = Math.max(0, (span.value?.now ?? Date.now() / 1000) - at)
  return <div class="banner then" role="status">{t('pastShown', { time: moment(text(at), language.value), age: duration(ago, language.value) })}</div>
}

/** almostAnHour allows for the rounding of a full history's start. */
const almostAnHour = 3500

/** HistoryStart explains a history that is shorter than the usual hour. */
export function HistoryStart({ ofMetrics = false }: { ofMetrics?: boolean }) {
  if (!span.value || span.value.now - span.value.from > almostAnHour) return null
  return <p class="quiet history-start">{t('historyStart', { time: moment(text(span.value.from), language.value) })} {ofMetrics && t('keepHistory')}</p>
}
