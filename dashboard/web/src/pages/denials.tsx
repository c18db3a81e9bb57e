import type { Denial, Denials } from '../data'
import { whole } from '../format'
import { Table, type Shown } from '../table'
import { language, t, type Key } from '../text'

/** denied is the number of calls that the mesh denied for any reason. */
export const denied = (d: Denials) => (d.denied ?? 0) + (d.rateLimited ?? 0) + (d.mtlsFailed ?? 0)

const reasons: Record<string, Key> = {
  authorization: 'reasonAuthorization', 'ext-authz': 'reasonExternal', jwt: 'reasonJwt', 'not-exported': 'reasonNotExported',
  'rate-limit': 'reasonRateLimit', plaintext: 'reasonPlaintext', handshake: 'reasonHandshake',
}

export const clientOf = (d: Denial) => [d.cluster, d.namespace, d.workload].filter(Boolean).join('/') || t('deniedClient')
export const reasonOf = (d: Denial) => (reasons[d.reason] ? t(reasons[d.reason]!) : d.reason)

/** DenialTable names the clients that a service denies, and the policies. It shows nothing without denials. */
export function DenialTable({ of }: { of: Denial[] }) {
  if (of.length === 0) return null
  const columns: Shown<Denial>[] = [
    { key: 'caller', title: t('caller'), value: clientOf, cell: (d) => <>{clientOf(d)} <span class="quiet">{d.principal}</span></> },
    { key: 'at', title: t('deniedAt'), value: (d) => d.at || t('deniedGateway') },
    { key: 'reason', title: t('deniedWhy'), value: reasonOf },
    { key: 'policy', title: t('deniedBy'), value: (d) => d.policy.replaceAll(',', ', ') },
    { key: 'count', title: t('deniedCount'), number: true, value: (d) => d.count, cell: (d) => whole(d.count, language.value) },
  ]
  return (
    <>
      <h2>{t('denials')}</h2>
      <p class="quiet">{t('denialsNote')}</p>
      <Table name="denials" rows={of} columns={columns} id={(d) => JSON.stringify({ ...d, count: 0 })} empty={null} />
    </>
  )
}
