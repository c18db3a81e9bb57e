import { moment, unknown, whole } from '../format'
import type { Access, AccessClient, AccessNote } from '../inspection'
import { ClusterState, unreachable } from '../members'
import { Command, Link } from '../parts'
import { route } from '../route'
import { sh } from '../shell'
import { Table, type Shown } from '../table'
import { language, t, type Key } from '../text'
import { notes } from '../words/inspection'
import { ObjectName, Policies, Yaml } from './object'

const verdicts = { allowed: ['verdictAllowed', 'ok'], denied: ['verdictDenied', 'error'], conditional: ['verdictConditional', 'warning'] } as const
const roles: Partial<Record<AccessClient['kind'], Key>> = { gateway: 'clientGateway', edge: 'clientEdge', linked: 'clientLinked' }

function clientName(c: AccessClient): string {
  if (c.kind === 'plaintext') return t('clientPlaintext')
  if (c.kind === 'other') return t('clientOther', { cluster: c.cluster })
  return c.kind === 'linked' ? c.principal : `${c.namespace}/${c.principal.split('/').pop()}@${c.cluster}`
}

/** noteText translates a note. The server's own text is English. */
function noteText(n: AccessNote): string {
  return language.value === 'zh' && Object.hasOwn(notes, n.code) ? notes[n.code]!.replace('{names}', () => n.subject) : n.text
}

function Notes({ of }: { of: AccessNote[] }) {
  return of.length === 0 ? null : <ul>{of.map((n) => <li key={n.code}>{noteText(n)}</li>)}</ul>
}

/** AccessPage shows who calls a service, who may, and a policy that allows only the former. */
export function AccessPage({ data: a }: { data: Access }) {
  const l = language.value
  const { namespace, name } = route.value
  const id = (c: AccessClient) => JSON.stringify([c.kind, c.cluster, c.principal])
  const who: Shown<AccessClient> = { key: 'client', title: t('clientIdentity'), value: clientName, cell: (c) => <span class="long" title={c.principal}>{clientName(c)}{unreachable(c.cluster) && <> <ClusterState name={c.cluster} otherwise="" /></>}{roles[c.kind] && <span class="quiet"> ({t(roles[c.kind]!)})</span>}</span> }
  const verdict: Shown<AccessClient>[] = [
    { key: 'verdict', title: t('verdictNow'), value: (c) => c.verdict, cell: (c) => c.verdict ? <span class={'level ' + verdicts[c.verdict][1]}>{t(verdicts[c.verdict][0])}</span> : unknown },
    { key: 'policy', title: t('decidedBy'), minor: true, value: (c) => c.decidedBy?.name ?? '', cell: (c) => c.decidedBy ? <ObjectName of={c.decidedBy} bare /> : unknown },
  ]
  const observed: Shown<AccessClient>[] = [
    who,
    { key: 'mtls', title: t('transport'), value: (c) => c.kind === 'plaintext' ? t('plaintext') : 'mTLS', cell: (c) => c.kind === 'plaintext' ? <span class="bad">{t('plaintext')}</span> : 'mTLS' },
    { key: 'served', title: t('callsServed'), number: true, value: (c) => c.served, cell: (c) => whole(c.served, l) },
    { key: 'denied', title: t('callsDenied'), number: true, value: (c) => c.denied, cell: (c) => <span class={c.denied ? 'bad' : ''}>{whole(c.denied, l)}</span> },
    { key: 'in', title: t('servedIn'), minor: true, value: (c) => c.servedIn.join(', ') || unknown },
    ...verdict,
    { key: 'suggested', title: t('suggestedPorts'), minor: true, value: (c) => c.suggestedPorts.join(', ') || unknown },
  ]
  const active = (c: AccessClient) => c.served + c.denied > 0
  const plaintext = a.clients.find((c) => c.kind === 'plaintext' && c.served > 0)
  return (
    <>
      <p class="facts">
        <Link to={{ page: 'service', namespace, name }}>← {t('service')}</Link>
        {a.ports.map((p) => <span key={p.port + p.mode}>{t('portNumber', { port: String(p.port) })} <b class={'level ' + (p.mode === 'strict' ? 'ok' : p.mode === 'istio' ? '' : 'warning')}>{p.mode === 'none' ? t('noSidecar') : p.mode === 'istio' ? t('proxyIstio') : p.mode.toUpperCase()}</b></span>)}
      </p>
      {plaintext && <p class="banner" role="status">{t('plaintextServed', { count: whole(plaintext.served, l) })}</p>}
      <h2>{t('observedClients')}</h2>
      <p class="quiet">{t('observedPeriod', { from: moment(a.from, l), until: moment(a.until, l) })}</p>
      <Table name="clients" rows={a.clients.filter(active)} columns={observed} id={id} order="client" empty={<p class="quiet">{t('noClients')}</p>} />
      <Notes of={a.notes.filter((n) => n.gap)} />
      {a.clients.some((c) => c.verdict) && (
        <>
          <h2>{t('idleClients')}</h2>
          <p class="quiet">{t('idleClientsAbout', { cluster: a.cluster })}</p>
          <Table name="identities" rows={a.clients.filter((c) => !active(c))} columns={[who, ...verdict]} id={id} order="verdict" empty={null} />
          <Policies of={a.policies} />
        </>
      )}
      <h2>{t('suggestedPolicy')}</h2>
      {a.policyYaml && <p>{t('suggestedAbout')}</p>}
      <Notes of={a.notes.filter((n) => !n.gap)} />
      {a.policyYaml && <><Yaml text={a.policyYaml} name={name + '-clients'} /><Command text={sh`isthmus authz suggest ${name} -n ${namespace}`} /></>}
    </>
  )
}
