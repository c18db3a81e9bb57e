import { expect, test } from 'vitest'
import type { Calls, Place } from './data'
import { onlyInDeadClusters, stateEntered, stateName, succeeded } from './states'

test('a lost cluster has one name', () => {
  expect([stateName('dead'), stateName('left'), stateEntered('Lost')]).toEqual(['dead', 'dead', 'dead'])
  expect([stateEntered('Applied'), stateEntered('constructor')]).toEqual(['', ''])
})

test.each([
  ['no calls', { requests: 0 }, null],
  ['failures', { errors: 25 }, 0.75],
  ['all denied', { denied: 100 }, 0],
  ['denied, rate limited and failed', { denied: 10, rateLimited: 10, errors: 5 }, 0.75],
  ['plaintext that never became a request', { mtlsFailed: 100 }, 0.5],
  ['handshakes that the client counted as errors', { errors: 50, mtlsFailed: 50 }, 0.5],
  ['stale', { health: 'stale' }, null],
  ['failures towards a lost cluster', { unreachable: 'dead', errors: 50 }, 0.5],
] as const)('the success rate with %s', (_, changes, want) => {
  const calls: Calls = { requests: 100, errors: 0, rps: 1, successRate: 1, p50Ms: 1, p99Ms: 1 }
  expect(succeeded({ ...calls, ...changes })).toBe(want)
})

test.each<[string, Pick<Place, 'unreachable' | 'total'>[], boolean]>([
  ['no cluster', [], false],
  ['a dead cluster', [{ total: 1, unreachable: 'dead' }], true],
  ['a suspect cluster', [{ total: 1, unreachable: 'suspect' }], false],
  ['a dead and a ready cluster', [{ total: 1, unreachable: 'dead' }, { total: 1 }], false],
  ['a dead cluster, and a ready one without pods', [{ total: 1, unreachable: 'dead' }, { total: 0 }], true],
])('whether a service in %s runs only in dead clusters', (_, places, want) => {
  expect(onlyInDeadClusters({ places })).toBe(want)
})
