import { useEffect, useRef, useState } from 'preact/hooks'
import type { Applied } from '../data'
import { t } from '../text'
import { change, type Outcome } from '../write'

/** Writer sends the changes of one page, one at a time. */
export interface Writer {
  busy: boolean
  /** last is the outcome of the last change, and the part of the page that sent it. */
  last: { from: string; outcome: Outcome<Applied> } | undefined
  /** send resolves to the new version, or to 0 if the change was not applied. */
  send: (from: string, what: object) => Promise<number>
  forget: () => void
}

// Buttons stay disabled this long after a response, in ms. The page moves then, so a double click could reach another button.
const settle = 1000

export function useWriter(path: string): Writer {
  const sending = useRef(false) // a second click can arrive before the next render
  const [busy, setBusy] = useState(false)
  const [last, setLast] = useState<Writer['last']>()
  const send = async (from: string, what: object) => {
    if (sending.current) return 0
    sending.current = true
    setBusy(true)
    setLast(undefined)
    const outcome = await change<Applied>(path, what)
    setLast({ from, outcome })
    setTimeout(() => {
      sending.current = false
      setBusy(false)
    }, settle)
    return appliedVersion(outcome)
  }
  return { busy, last, send, forget: () => setLast(undefined) }
}

export const appliedVersion = (outcome: Outcome<Applied> | undefined) => (outcome && 'done' in outcome && outcome.done.applied ? outcome.done.version : 0)

/** Said shows an outcome beside the button that caused it, and scrolls it into view. */
export function Said({ outcome }: { outcome: Outcome<Applied> | undefined }) {
  const element = useRef<HTMLDivElement>(null)
  useEffect(() => { element.current?.scrollIntoView({ block: 'nearest' }) }, [outcome])
  if (!outcome) return null
  if ('unknown' in outcome) return <div class="banner outcome" role="alert" ref={element}><b>{t('outcomeUnknown')}</b> <span class="quiet">{outcome.unknown}</span></div>
  if ('refused' in outcome) {
    const { code, message, hint } = outcome.refused
    return <div class="banner outcome" role="alert" ref={element}><b>{t(code === 'conflict' ? 'changedMeanwhile' : 'notApplied')}</b> {message} <span class="quiet">{hint}</span></div>
  }
  const { applied, version, findings } = outcome.done
  return (
    <div class={'banner outcome' + (applied ? ' fine' : '')} role={applied ? 'status' : 'alert'} ref={element}>
      <b>{applied ? t('appliedAs', { version: String(version) }) : t('notApplied')}</b>
      {findings.map((f) => <div key={f.code + f.path + f.message}><span class={'level ' + f.level}>{f.code}</span> {f.message}</div>)}
    </div>
  )
}
