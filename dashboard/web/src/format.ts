// How values are written. What is not known is a dash, and never 0.

export const unknown = '–'

export function whole(n: number | null | undefined, locale: string): string {
  return n == null ? unknown : new Intl.NumberFormat(locale).format(n)
}

/** precise keeps every digit before the decimal point, and at least four significant ones. */
export function precise(n: number | null | undefined, locale: string): string {
  if (n == null) return unknown
  return new Intl.NumberFormat(locale, Math.abs(n) < 100 ? { maximumSignificantDigits: 4 } : { maximumFractionDigits: 2 }).format(n)
}

export function rate(perSecond: number | null | undefined, locale: string): string {
  if (perSecond == null) return unknown
  if (perSecond > 0 && perSecond < 0.05) return '<' + new Intl.NumberFormat(locale).format(0.1) + '/s'
  const digits = perSecond > 0 && perSecond < 10 ? 1 : 0
  return new Intl.NumberFormat(locale, { maximumFractionDigits: digits, minimumFractionDigits: digits }).format(perSecond) + '/s'
}

/** volume is of bytes. */
export function volume(perSecond: number | null | undefined, locale: string): string {
  if (perSecond == null) return unknown
  return new Intl.NumberFormat(locale, { maximumSignificantDigits: 2 }).format(perSecond / 1000) + ' kB/s'
}

/** byteRate chooses a unit that suits the value. */
export function byteRate(perSecond: number | undefined, locale: string): string {
  if (!perSecond) return unknown
  const power = Math.min(3, Math.max(0, Math.floor(Math.log10(perSecond) / 3)))
  return `${new Intl.NumberFormat(locale, { maximumSignificantDigits: 2 }).format(perSecond / 1000 ** power)} ${['B', 'kB', 'MB', 'GB'][power]}/s`
}

/** percent says 100 % of nothing less. */
export function percent(part: number | null | undefined, locale: string): string {
  if (part == null) return unknown
  return new Intl.NumberFormat(locale, { style: 'percent', maximumFractionDigits: 2 }).format(Math.floor(part * 10_000 + 1e-9) / 10_000) // 0.57 * 10_000 is below 5700
}

export function milliseconds(ms: number | null | undefined, locale: string): string {
  if (ms == null) return unknown
  if (ms >= 10_000) return new Intl.NumberFormat(locale, { maximumFractionDigits: 0 }).format(ms / 1000) + ' s'
  return new Intl.NumberFormat(locale, { maximumFractionDigits: ms < 10 ? 1 : 0 }).format(ms) + ' ms'
}

export function duration(seconds: number | null | undefined, locale: string): string {
  if (seconds == null) return unknown
  const [value, unit] = seconds < 120 ? [seconds, 's'] : seconds < 7200 ? [seconds / 60, 'min'] : seconds < 172_800 ? [seconds / 3600, 'h'] : [seconds / 86_400, 'd']
  return `${new Intl.NumberFormat(locale, { maximumFractionDigits: 0 }).format(value)} ${unit}`
}

/** clock formats every time of day: 24 hours in all languages, as in the CLI. */
export const clock = (locale: string, more: Intl.DateTimeFormatOptions = {}): Intl.DateTimeFormat => new Intl.DateTimeFormat(locale, { hour: '2-digit', minute: '2-digit', hourCycle: 'h23', ...more })

/** moment is a time of day, and the day if it is another. */
export function moment(text: string | null, locale: string, now = new Date()): string {
  if (!text) return unknown
  const at = new Date(text)
  return (at.toDateString() === now.toDateString() ? clock(locale, { second: '2-digit' }) : new Intl.DateTimeFormat(locale, { dateStyle: 'medium' })).format(at)
}
