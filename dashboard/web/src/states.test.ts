import { expect, test } from 'vitest'
import { stateEntered, stateName } from './states'

test('a lost cluster has one name', () => {
  expect([stateName('dead'), stateName('left'), stateEntered('Lost')]).toEqual(['dead', 'dead', 'dead'])
  expect(stateEntered('Lost', true)).toBe('control plane unreachable')
  expect([stateEntered('Applied'), stateEntered('constructor')]).toEqual(['', ''])
})
