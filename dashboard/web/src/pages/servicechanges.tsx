import { moment, unknown } from '../format'
import { Live } from '../live'
import { Link } from '../parts'
import { address, route } from '../route'
import { agreement, aspects, remoteLink, timeline, type Aspect, type ClusterChanges } from '../servicechanges'
import { Table, type Shown } from '../table'
import { language, t, type Key } from '../text'

const titles: Record<Aspect, Key> = { routes: 'driftRoutes', mtls: 'driftMtls', policies: 'driftPolicies' }
const actions = { ADDED: 'changeAdded', UPDATED: 'changeUpdated', REMOVED: 'changeRemoved' } as const
/** So many changes are shown before the rest is unfolded. */
const newest = 5
/** The object page does not show these kinds. */
const pageless = ['DestinationRule', 'EnvoyFilter']

type Row = ReturnType<typeof timeline>[number]
interface Service { namespace: string; name: string }

const time = (ms: string) => moment(new Date(Number(ms)).toISOString(), language.value)

/** ServiceChanges shows what changed about a service in each cluster, and where its exporters differ. */
export function ServiceChanges(service: Service) {
  const path = `/${service.namespace}/${service.name}`
  return (
    <section class="called">
      <h2>{t('recentChanges')}</h2>
      <Live key={path + route.value.query['at']} page="servicechanges" path={path}>{(d) => <>
        <Timeline rows={timeline(d.clusters)} />
        <Clusters clusters={d.clusters} service={service} />
      </>}</Live>
    </section>
  )
}

function Timeline({ rows }: { rows: Row[] }) {
  const columns: Shown<Row>[] = [
    { key: 'time', title: t('changeTime'), value: (c) => Number(c.unixMs), cell: (c) => time(c.unixMs) },
    { key: 'cluster', title: t('cluster'), value: (c) => c.cluster },
    { key: 'change', title: t('changeAction'), value: (c) => c.kind === 'Workload' ? t(c.action === 'ADDED' ? 'rolloutStarted' : 'rolloutRemoved') : t(actions[c.action], { kind: c.kind }) },
    { key: 'name', title: t('name'), value: (c) => c.name, cell: (c) => <><Subject of={c} />{c.before !== c.after && <span class="quiet"> {c.before} → {c.after}</span>}</> },
  ]
  const table = (name: string, part: Row[]) => <Table name={name} rows={part} columns={columns} id={(c) => c.id} order="-time" empty={null} />
  if (rows.length === 0) return <p class="quiet">{t('noKnownChanges')}</p>
  return (
    <>
      {table('service changes', rows.slice(0, newest))}
      {rows.length > newest && <details><summary>{t('earlierChanges', { n: String(rows.length - newest) })}</summary>{table('earlier service changes', rows.slice(newest))}</details>}
    </>
  )
}

function Subject({ of: c }: { of: Row }) {
  if (!c.name) return <span class="quiet">{t('changeMeshWide')}</span>
  const name = <code class="long">{c.namespace}/{c.name}</code>
  if (c.kind === 'Workload') return <>{name} {[c.version, c.revision].map((text, i) => text && <span key={i} class="place">{text}</span>)}</>
  return c.local && c.action !== 'REMOVED' && !pageless.includes(c.kind) ? <Link to={{ page: 'object', namespace: c.namespace, name: `${c.kind}:${c.name}` }}>{name}</Link> : name
}

function coverage({ report }: ClusterChanges): string {
  if (!report) return t('changesSilent')
  if (!report.granted) return t('changesHidden')
  return report.sinceUnixMs === '0' ? t('changesNoHistory') : t('sinceThen', { time: time(report.sinceUnixMs) })
}

function Clusters({ clusters, service }: { clusters: ClusterChanges[]; service: Service }) {
  const compared = clusters.filter((c) => c.exporter).length > 1 ? aspects : []
  const differing = compared.filter((aspect) => agreement(clusters, aspect) === 'different')
  const variant = (c: ClusterChanges, aspect: Aspect) => {
    const n = c.report?.[aspect]
    if (!n || agreement(clusters, aspect) === 'unknown') return unknown
    return differing.includes(aspect) ? <span class="chip degraded"><span aria-hidden="true">≠</span> {t('driftVariant', { n: String(n) })}</span> : t('driftSame')
  }
  const link = (c: ClusterChanges) => remoteLink(c.report?.dashboardUrl ?? '', address({ page: 'service', ...service }))
  const columns: Shown<ClusterChanges>[] = [
    { key: 'cluster', title: t('cluster'), value: (c) => c.cluster },
    { key: 'coverage', title: t('changesKnown'), value: coverage },
    ...compared.map((aspect): Shown<ClusterChanges> => ({ key: aspect, title: t(titles[aspect]), value: (c) => c.report?.[aspect] ?? null, cell: (c) => variant(c, aspect) })),
  ]
  if (clusters.some(link)) {
    columns.push({ key: 'dashboard', title: t('remoteDashboard'), value: (c) => link(c)?.host ?? null, cell: (c) => {
      const to = link(c) // its host is shown, because another cluster chose it
      return to && <a href={to.href} target="_blank" rel="noopener noreferrer">{to.host} <span aria-hidden="true">↗</span></a>
    } })
  }
  return (
    <>
      <h3>{t('changesByCluster')}</h3>
      {differing.length > 0 && <p class="notice degraded"><b>{t('driftFound', { what: differing.map((aspect) => t(titles[aspect])).join(', ') })}</b> {t('driftNote')}</p>}
      <Table name="changes by cluster" rows={clusters} columns={columns} id={(c) => c.cluster} order="cluster" empty={null} />
    </>
  )
}
