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

type Row = Denial & { dryRun?: boolean }

/** DenialTable names the clients that a service denies, or that a dry run would, and the policies. It shows nothing without any. */
export function DenialTable({ of, dryRun }: { of: Denial[]; dryRun: Denial[] }) {
  const rows: Row[] = [...of, ...dryRun.map((d) => ({ ...d, dryRun: true }))]
  if (rows.length === 0) return null
  const columns: Shown<Row>[] = [
    { key: 'caller', title: t('caller'), value: clientOf, cell: (d) => <>{clientOf(d)} <span class="quiet">{d.principal}</span></> },
    { key: 'at', title: t('deniedAt'), value: (d) => d.at || t('deniedGateway') },
    { key: 'reason', title: t('deniedWhy'), value: (d) => (d.dryRun ? t('reasonDryRun') : reasonOf(d)) },
    { key: 'policy', title: t('deniedBy'), value: (d) => d.policy.replaceAll(',', ', ') },
    { key: 'count', title: t('deniedCount'), number: true, value: (d) => d.count, cell: (d) => whole(d.count, language.value) },
  ]
  return (
    <>
      <h2>{t(of.length > 0 ? 'denials' : 'dryRunDenials')}</h2>
      <p class="quiet">{of.length > 0 && t('denialsNote')} {dryRun.length > 0 && t('dryRunNote')}</p>
      <Table name="denials" rows={rows} columns={columns} id={(d) => JSON.stringify({ ...d, count: 0 })} empty={null} />
    </>
  )
}
