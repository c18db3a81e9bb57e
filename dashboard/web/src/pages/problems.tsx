// The control plane's list of problems. The browser prints it, and judges nothing.
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import type { Problem, Problems } from '../data'
import { outage, type Feed } from '../feed'
import { moment, whole } from '../format'
import { disconnected } from '../live'
import { Command, hostName, Link } from '../parts'
import { withFlags } from '../shell'
import { known, language, t } from '../text'

const [mostProblems, mostServices] = [4, 8]
const marks: Record<string, string> = { well: '●', degraded: '◐', failing: '▲', stale: '◌' }

/** Verdict is green only while the list is empty and current. */
export function Verdict({ feed: { data, failure, gone } }: { feed: Feed<Problems> }): JSX.Element {
  if (!data && !failure && !gone) return <p class="quiet" role="status">{t('connecting')}</p>
  const current = failure || gone || disconnected() ? null : data
  const health = current?.health ?? 'stale'
  const count = current ? current.items.length + current.rest : 0
  const critical = current?.items.filter((p) => p.severity === 'critical').length ?? 0
  return (
    <p class={'verdict-line ' + health} role="status">
      <span aria-hidden="true">{marks[health]}</span> {count > 0 ? t(count > 1 ? 'manyProblems' : 'oneProblem', { n: whole(count, language.value) }) : t(health === 'well' ? 'allWell' : 'stateUnknown')}
      {' '}<small>{count > 1 && critical > 0 && t('criticalCount', { n: whole(critical, language.value) })}{health === 'well' && t('allWellDetail')}{!outage.value && failure?.message}</small>
    </p>
  )
}

/** ProblemList shows the first few problems or pieces of advice, and the others on request. */
export function ProblemList({ of, name }: { of: Problem[]; name: 'problems' | 'advice' }): JSX.Element | null {
  const [all, showAll] = useState(false)
  if (of.length === 0) return null
  return (
    <>
      <ul class={'issues ' + name} aria-label={t(name)}>{(all ? of : of.slice(0, mostProblems)).map((p) => <Entry key={p.id} of={p} />)}</ul>
      {!all && of.length > mostProblems && <button type="button" class="more" onClick={() => showAll(true)}>{t('andMore', { n: whole(of.length, language.value) })}</button>}
    </>
  )
}

/** sentence capitalises a first word that cannot be a name. */
const sentence = (text: string): string => text.replace(/^(?=(an?|the|this|no|cluster|gateway|proxies|members|services|certificates) )./, (letter) => letter.toUpperCase())

function Entry({ of: p }: { of: Problem }): JSX.Element {
  const fact = (title: string, value: string | JSX.Element | false) => value && <><dt>{title}</dt><dd>{value}</dd></>
  return (
    <li class={p.severity}>
      <p>
        {p.severity !== 'advice' && <span class={'level ' + (p.severity === 'critical' ? 'error' : 'warning')}>{known(p.severity)}</span>}
        {' '}<b>{sentence(p.summary)}</b> {p.since && <span class="quiet">{t('sinceThen', { time: moment(p.since, language.value) })}</span>}
      </p>
      <dl>
        {fact(t('likelyCause'), p.cause)}
        {fact(t('failedCalls'), p.failovers.length > 0 && (p.errors > 0 ? t('shareOf', { n: whole(p.errors, language.value), all: whole(p.requests, language.value) }) : t('noneFailed')))}
        {fact(t('callers'), p.clients.join(', '))}
        {fact(t('services'), p.services.length > 0 && <Named of={p} />)}
        {fact(t('fix'), p.hint)}
        {fact(t('nextStep'), p.next && <Command text={withFlags(p.next.split(' '))} label="" />)}
      </dl>
    </li>
  )
}

/** Named lists a problem's services. Those of a lost cluster get a line each, with what became of their traffic. */
function Named({ of: { services, failovers } }: { of: Problem }): JSX.Element {
  const [all, showAll] = useState(false)
  return (
    <span class={'named' + (failovers.length > 0 ? ' failovers' : '')}>
      {(all ? services : services.slice(0, mostServices)).map(({ namespace, name }) => {
        const failover = failovers.find((f) => f.namespace === namespace && f.name === name)
        return (
          <span key={namespace + '/' + name}>
            {namespace ? <Link to={{ page: 'service', namespace, name }}>{namespace}/{name}</Link> : hostName(name)}
            {failover && <> <span class={failover.errors > 0 || failover.noEndpoints ? 'bad' : 'quiet'}>{outcome(failover)}</span></>}
          </span>
        )
      })}
      {!all && services.length > mostServices && <button type="button" onClick={() => showAll(true)}>{t('andMore', { n: whole(services.length, language.value) })}</button>}
    </span>
  )
}

function outcome(f: Problem['failovers'][number]): string {
  const counts = { n: whole(f.errors, language.value), all: whole(f.requests, language.value) }
  const where = f.noEndpoints ? t('noOtherCluster') : f.clusters.length > 0 && t('servedBy', { names: f.clusters.join(', ') })
  return [where, t(f.errors > 0 ? 'someCallsFailed' : f.requests > 0 ? 'callCount' : 'noRecentCalls', counts)].filter(Boolean).join(' · ')
}
