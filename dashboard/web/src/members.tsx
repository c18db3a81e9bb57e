import { signal } from '@preact/signals'
import { useEffect } from 'preact/hooks'
import type { Members, Place, Service } from './data'
import { follow } from './feed'
import { useFeed } from './live'
import { Link, target } from './parts'
import { route } from './route'
import { stateName } from './states'
import { known, t, type Key } from './text'

// The member clusters, as every page shows them: one name for each state, one colour for each cluster.

/** members is null until the first response. Banners keeps it current. */
export const members = signal<Members | null>(null)

const memberOf = (cluster: string) => members.value?.clusters.find((m) => m.name === cluster)

/** stateOf is a cluster's state, as the banners name it. It is empty for a cluster that is not a member. */
export function stateOf(cluster: string): string {
  const m = memberOf(cluster)
  return !m ? '' : m.condition === 'ready' && m.drained ? 'drained' : m.condition
}

/** unreachable reports whether what is known about a cluster is out of date. */
export const unreachable = (cluster: string) => !['', 'ready', 'drained'].includes(stateOf(cluster))

/** withMemberStates gives a service's clusters the states of the banners, which arrive in another response. */
export function withMemberStates<T extends Service>(s: T): T {
  const current = (p: Place): Place => {
    const [{ unreachable: reported, ...rest }, state] = [p, stateOf(p.cluster)]
    if (!reported || !state) return p
    return unreachable(p.cluster) ? { ...rest, unreachable: state } : { ...rest, outdated: true }
  }
  return s.places.some((p) => p.unreachable) ? { ...s, places: s.places.map(current) } : s
}

/** inkOf is a cluster's position in the palette, or -1 if the name is not a member's. */
export const inkOf = (cluster: string) => members.value?.clusters.findIndex((m) => m.name === cluster) ?? -1

/** servicesOf is the number of services that a cluster reports, including those that are hidden from this one. */
export const servicesOf = (cluster: string) => memberOf(cluster)?.services ?? 0

export const severityOf = (state: string) => (state === 'ready' ? 'well' : ['suspect', 'control plane unreachable', 'drained', 'behind'].includes(state) ? 'degraded' : 'down')

/** ClusterState shows the state of a cluster. The page's own data can add a state such as "behind", but never contradicts the banners. */
export function ClusterState({ name, otherwise }: { name: string; otherwise: string }) {
  const own = stateName(otherwise)
  const state = stateOf(name) === 'ready' && !['suspect', 'dead'].includes(own) ? own : stateOf(name) || own
  const severity = severityOf(state)
  return <span class={'chip ' + severity}><span aria-hidden="true">{{ well: '●', degraded: '◐', down: '✕' }[severity]}</span> {known(state)}</span>
}

const announced: [state: string, text: Key][] = [['dead', 'bannerDead'], ['suspect', 'bannerSuspect'], ['control plane unreachable', 'bannerNoControlPlane'], ['drained', 'bannerDrained']]
const mostNamed = 5

/** Banners announces lost and drained clusters, and a root CA rotation. The overview lists lost clusters as problems instead. */
export function Banners() {
  const { page, query: { at } } = route.value
  useEffect(() => {
    const [feed, stop] = follow('members')
    const unsubscribe = feed.subscribe(({ data, failure }) => { if (data || failure) members.value = data })
    return () => { unsubscribe(); stop() }
  }, [at])
  const flags = useFeed('target').data
  useEffect(() => { target.value = flags ?? [] }, [flags])
  const { clusters = [], rotation = '' } = members.value ?? {}
  return (
    <div class="notices" aria-live="polite">
      {announced.filter(([state]) => page !== 'overview' || state === 'drained').map(([state, text]) => {
        const names = clusters.filter((m) => (state === 'drained' ? m.drained : m.condition === state)).map((m) => m.name)
        const named = names.slice(0, mostNamed).join(', ') + (names.length > mostNamed ? ` +${names.length - mostNamed}` : '')
        return names.length > 0 && (
          <p key={state} class={'notice ' + severityOf(state)}>
            <b>{t(text === 'bannerNoControlPlane' ? 'controlPlaneOf' : names.length > 1 ? 'clustersAre' : 'clusterIs', { names: named, state: known(state) })}</b> {t(text)} <Link to={{ page: 'federation' }}>{t('seeMembers')}</Link>
          </p>
        )
      })}
      {rotation && <p class="notice"><b>{t('bannerRotation', { phase: known(rotation) })}</b> <Link to={{ page: 'trust' }}>{t('seeProgress')}</Link></p>}
    </div>
  )
}
