import { expect, test } from 'vitest'
import { agreement, remoteLink, timeline, type ChangeReport, type ClusterChanges, type ServiceChange } from './servicechanges'

const cluster = (name: string, report: Partial<ChangeReport>): ClusterChanges => ({
  cluster: name, local: false, exporter: true, report: { granted: true, changes: [], sinceUnixMs: '1', dashboardUrl: '', routes: 0, mtls: 0, policies: 0, ...report },
})

test('exporters agree only if two of them report the same variant', () => {
  const all = [cluster('east', { routes: 1, mtls: 1, policies: 1 }), cluster('west', { routes: 1, policies: 2 }), { ...cluster('old', {}), report: null }]
  expect([agreement(all, 'routes'), agreement(all, 'mtls'), agreement(all, 'policies')]).toEqual(['same', 'unknown', 'different'])
})

test('the timeline merges clusters by time', () => {
  const at = (unixMs: string): ServiceChange => ({ unixMs, action: 'ADDED', kind: 'Workload', namespace: 'shop', name: 'a', version: '', revision: '' })
  const merged = timeline([cluster('east', { changes: [at('1000'), at('9')] }), cluster('west', { changes: [at('20')] })])
  expect(merged.map((c) => c.cluster)).toEqual(['east', 'west', 'east'])
})

test('only http and https addresses become links', () => {
  expect(remoteLink('https://west.test', '/service/shop/a')?.href).toBe('https://west.test/service/shop/a')
  for (const bad of ['', 'javascript:void(0)', 'ftp://west.test', 'https://west.test:99999']) expect(remoteLink(bad, '/')).toBeNull()
})
