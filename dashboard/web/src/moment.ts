// The time that the page is about: in the address as at=TIME, and nowhere else. Nothing here knows of the page.

import { sh, textOf, type CommandLine } from './shell'

/** seconds reads a time of an address, in seconds since 1970; null is now, and whatever is no time. */
export function seconds(text: string | undefined): number | null {
  if (!text || !/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ$/.test(text)) return null
  const ms = Date.parse(text)
  return Number.isNaN(ms) ? null : ms / 1000
}

/** text writes a time as addresses and commands have it. */
export function text(at: number): string {
  return new Date(at * 1000).toISOString().replace(/\.\d+Z$/, 'Z')
}

/** moved is a time some seconds later, or earlier; null is now. It stays within what is known. */
export function moved(at: number | null, by: number, from: number, now: number): number | null {
  const to = Math.max(from, (at ?? now) + by)
  return to >= now ? null : to
}

const dated = /^isthmus (stat|edges|analyze|check|events|observe query|(service|cluster|trace|route) list|(proxy|trust) status|explain route)\b/

/** command asks the command line about the same time, where it can. */
export function command(of: CommandLine, at: string | undefined): CommandLine {
  return at && seconds(at) !== null && dated.test(textOf(of)) ? sh`${of} --at ${at}` : of
}

/** marks are where times stand between two others, in percent, each place once. */
export function marks(times: number[], from: number, now: number): number[] {
  return [...new Set(times.filter((t) => t >= from && t <= now).map((t) => Math.round((100 * (t - from)) / Math.max(1, now - from))))]
}
