import { useSignal } from '@preact/signals'
import type { Finding } from '../data'
import type { ObjectLink } from '../inspection'
import { Link, save } from '../parts'
import { Table, type Shown } from '../table'
import { known, t } from '../text'

// Parts that the pages about access, workloads and gateways share.

export const idOf = (o: ObjectLink) => `${o.kind} ${o.namespace}/${o.name}`

/** shortKind omits the API group. */
export const shortKind = (kind: string) => kind.split('.')[0]!

/** ObjectName links to the page with an object's YAML and findings. */
export function ObjectName({ of, bare = false }: { of: ObjectLink; bare?: boolean }) {
  const workload = of.kind === 'Pod' || of.kind === 'WorkloadEntry'
  return (
    <Link to={workload ? { page: 'workload', namespace: of.namespace, name: of.name } : { page: 'object', namespace: of.namespace, name: `${of.kind}:${of.name}` }}>
      {!bare && !workload && shortKind(of.kind) + ' '}{of.namespace}/{of.name}
    </Link>
  )
}

export function ObjectNames({ of }: { of: ObjectLink[] }) {
  return of.length === 0 ? <span class="quiet">{t('noneListed')}</span> : <>{of.map((o, i) => <span key={idOf(o)}>{i > 0 && ', '}<ObjectName of={o} /></span>)}</>
}

export function FindingCount({ of }: { of: number }) {
  return <span class={of > 0 ? 'level warning' : 'quiet'}>{of}</span>
}

export function Policies({ of }: { of: ObjectLink[] }) {
  const columns: Shown<ObjectLink>[] = [
    { key: 'object', title: t('object'), value: idOf, cell: (o) => <ObjectName of={o} /> },
    { key: 'action', title: t('policyAction'), value: (o) => o.action + (o.dryRun ? ` (${t('dryRun')})` : '') },
    { key: 'findings', title: t('findings'), number: true, value: (o) => o.findings, cell: (o) => <FindingCount of={o.findings} /> },
  ]
  return <><h2>{t('policies')}</h2><Table name="policies" rows={of} columns={columns} id={idOf} order="object" empty={<p class="quiet">{t('noPolicies')}</p>} /></>
}

export function ObjectFindings({ of }: { of: Finding[] }) {
  const columns: Shown<Finding>[] = [
    { key: 'level', title: t('level'), value: (f) => f.level, cell: (f) => <span class={'level ' + f.level}>{known(f.level)}</span> },
    { key: 'message', title: t('message'), value: (f) => f.message, cell: (f) => <div class="long">{f.message} <span class="quiet">{f.path}</span></div> },
    { key: 'fix', title: t('fix'), minor: true, value: (f) => f.fix, cell: (f) => <span class="long">{f.fix}</span> },
    { key: 'code', title: t('code'), minor: true, value: (f) => f.code },
  ]
  return <><h2>{t('findings')}</h2><Table name="findings" rows={of} columns={columns} id={(f) => JSON.stringify([f.code, f.path, f.message])} empty={<p class="quiet">{t('noFindings')}</p>} /></>
}

export function Yaml({ text, name }: { text: string; name: string }) {
  const copied = useSignal(false)
  const copy = async () => {
    await navigator.clipboard.writeText(text)
    copied.value = true
    setTimeout(() => { copied.value = false }, 2000)
  }
  return (
    <>
      <pre class="diff" style={{ maxHeight: 'none' }} tabIndex={0} role="region" aria-label="YAML">{text}</pre>
      <p class="facts">
        <button type="button" onClick={copy}>{t(copied.value ? 'copied' : 'copy')}</button>
        <button type="button" onClick={() => save(name + '.yaml', 'application/yaml', text)}>{t('download')}</button>
      </p>
    </>
  )
}
