import { useEffect, useState } from 'preact/hooks'
import type { Explanation, Pages } from '../data'
import { once } from '../feed'
import { Live } from '../live'
import { Command } from '../parts'
import { choose, route } from '../route'
import { option, sh, type CommandLine } from '../shell'
import { Table } from '../table'
import { known, t, type Key } from '../text'
import { shareColumns, shareID } from './shares'

const verdicts: Record<string, Key> = { forwarded: 'forwarded', refused: 'refused', 'no-route': 'noRoute' }

/** Explain asks what becomes of one call, and goes on asking: the answer changes as clusters do. */
export function Explain() {
  const { from = '', host = '', port = '', path: typedPath = '', method = '', headers = '', if: ifs = '' } = route.value.query
  const path = typedPath.replace(/^(?=[^/])/, '/')
  const pairs = headers.split('\n').map((line) => line.trim().replace(/^(:?[^:=]+?)\s*[:=]\s*/, '$1=')).filter(Boolean)
  const [choice, offer] = useState<{ proxies: Pages['proxies']; services: Pages['services'] }>()
  useEffect(() => {
    void Promise.all([once('proxies'), once('services')]).then(([proxies, services]) => offer({ proxies, services }), () => {}) // names can be typed, too
  }, [])
  const ask = (e: SubmitEvent) => {
    e.preventDefault()
    const said = new FormData(e.currentTarget as HTMLFormElement)
    choose(Object.fromEntries([...said].map(([key, value]) => [key, String(value).trim()])))
  }
  const query = new URLSearchParams({ from, host, port, path, method })
  for (const pair of pairs) query.append('header', pair)
  for (const one of ifs.split(/\s+/).filter(Boolean)) query.append('if', one)
  const field = (key: string, value: string, title: string, hint = '', list = '') => (
    <label>{title}<input name={key} defaultValue={value} placeholder={hint} list={list || undefined} required={key === 'from' || key === 'host'} autoComplete="off" /></label>
  )
  return (
    <>
      <form class="ask" onSubmit={ask} key={host}>
        {field('from', from, t('who'), 'web-1.shop', 'from')}
        {field('host', host, t('what'), 'reviews.shop.svc.clusterset.local', 'host')}
        {field('port', port, t('port'))}
        {field('path', path, t('path'), '/')}
        {field('method', method, t('method'), 'GET')}
        <label>{t('requestHeaders')}<textarea name="headers" rows={1} defaultValue={headers} placeholder="x-canary: true" /></label>
        {field('if', ifs, t('ifs'), t('ifsHint'))}
        <button type="submit">{t('ask')}</button>
        <datalist id="from"><option value="outside" />{choice?.proxies.items.filter((p) => p.kind === 'sidecar' || p.kind === 'ingress').map((p) => <option key={p.name} value={`${p.name}.${p.namespace}`} />)}</datalist>
        <datalist id="host">{choice?.services.items.map((s) => <option key={s.host} value={s.host} />)}</datalist>
      </form>
      {from && host ? <Live key={query.toString()} page="explain" path={'?' + query}>{(d) => <Answer data={d} />}</Live> : <p class="quiet">{t('explainHint')}</p>}
      {from && host && <Command text={command(from, host + (port && ':' + port) + path, method, pairs, ifs)} />}
    </>
  )
}

function command(from: string, to: string, method: string, headers: string[], ifs: string): CommandLine {
  const flags = [...option('--method', method), ...headers.flatMap((h) => option('--header', h)), ...ifs.split(/\s+/).flatMap((c) => option('--if', c))]
  return sh`isthmus explain route --from ${from} --to ${to} ${flags}`
}

function Answer({ data }: { data: Explanation }) {
  return (
    <>
      <p class="verdict"><b>{data.host}:{data.port}{data.path}</b> <span class={data.verdict === 'forwarded' && !data.warning ? 'good' : 'bad'}>{t(verdicts[data.verdict] ?? 'unknown')}</span></p>
      {data.warning && <p class="notice down">{data.warning}</p>}
      <Table name="shares" rows={data.shares} columns={shareColumns(data.shares)} id={shareID} order="-share" empty={null} />
      <h2>{t('because')}</h2>
      <ol class="steps">{data.steps.map((s, i) => (
        <li key={i}><b>{known(s.step)}</b> {s.decision}<div class="quiet">{s.reason} {s.object && <code>{s.object} {s.path}</code>}</div>
          {s.rejected.map((r) => <div class="quiet" key={r.object + r.reason}>{t('rejectedBy')} <code>{r.object}</code>: {r.reason}</div>)}
        </li>
      ))}</ol>
    </>
  )
}
