import type { JSX } from 'preact'
import type { Detail, Service } from '../data'
import { unknown, whole } from '../format'
import { Live } from '../live'
import { Chip, hostName, Link } from '../parts'
import { Table, type Shown } from '../table'
import { known, language, t } from '../text'
import { clientOf, denied, reasonOf } from './denials'
import { causeOf, inWords } from './failures'
import { worstFirst } from './services'

/** Each row follows its service's page, so there are few. */
const mostRows = 6

const harmed = (s: Service): number => (s.errors ?? 0) + denied(s)

/** Problems lists the services in the worst state, with the most likely causes. It shows nothing without any. */
export function Problems({ of }: { of: Service[] }): JSX.Element | null {
  if (of.length === 0) return null
  const l = language.value
  const rows = [...of].sort((a, b) => worstFirst(a.health) - worstFirst(b.health) || a.host.localeCompare(b.host)).slice(0, mostRows)
  const columns: Shown<Service>[] = [
    { key: 'name', title: t('service'), value: (s) => s.host, cell: (s) => (s.namespace ? <Link to={{ page: 'service', namespace: s.namespace, name: s.name }}><span class="quiet">{s.namespace}/</span>{s.name}</Link> : s.host) },
    { key: 'health', title: t('health'), value: (s) => s.health, cell: (s) => <Chip health={s.health} /> },
    { key: 'harmed', title: t('failedOrDenied'), number: true, minor: true, value: harmed, cell: (s) => (s.requests === null ? unknown : t('shareOf', { n: whole(harmed(s), l), all: whole(Math.max(s.requests, harmed(s)), l) })) },
    { key: 'why', title: t('why'), value: () => null, cell: (s) => <span class="long">{ofClusters(s)} {s.namespace && harmed(s) > 0 && <Live page="service" path={`/${s.namespace}/${s.name}`} quiet>{ofCalls}</Live>}</span> },
  ]
  return (
    <section>
      <h2>{t('attention')} {of.length > mostRows && <Link to={{ page: 'services' }}>{t('andMore', { n: whole(of.length, l) })}</Link>}</h2>
      <Table name="problems" rows={rows} columns={columns} id={(s) => s.host} empty={null} />
    </section>
  )
}

const sentences = (parts: (string | false | undefined)[]): string => parts.filter(Boolean).map((p) => p + '.').join(' ')

/** ofClusters names what a service lacks: reachable clusters, ready endpoints or its sessions. */
function ofClusters(s: Service): string {
  const places = s.places.map((p) => (p.unreachable
    ? t('whyCluster', { cluster: p.cluster, state: known(p.unreachable) })
    : p.total !== null && (p.healthy ?? 0) < Math.max(1, p.total) && t('whyEndpoints', { cluster: p.cluster, ready: String(p.healthy), all: String(p.total) })))
  return sentences([...places.filter(Boolean).slice(0, 2), !!s.interrupted && t('whyInterrupted', { n: whole(s.interrupted, language.value) })])
}

/** ofCalls names the most frequent cause of a service's failures, and that of its denials. */
function ofCalls(d: Detail): string {
  const most = <T extends { count: number }>(all: T[]) => [...all].sort((a, b) => b.count - a.count)[0]
  const [dependency, failure, denial] = [d.dependencies.find((x) => x.deepest), most(d.failures), most(d.denials)]
  return sentences([
    dependency ? t('whyDependency', { name: hostName(dependency.name), cause: causeOf(dependency) })
      : failure && [failure.cluster, inWords(failure.cause)].filter(Boolean).join(': '),
    denial && t('whyDenied', { client: clientOf(denial), reason: [reasonOf(denial), denial.policy].filter(Boolean).join(' ') }),
  ])
}
