import { expect, test } from 'vitest'
import { outgrows } from './forecast'

test('a cluster without load outgrows any factor', () => {
  const grows = (before: number, after: number, factor: number | null) => outgrows({ name: 'west', before, after, factor }, 2)
  expect([grows(0, 5, null), grows(1, 3, 3)]).toEqual([true, true])
  expect([grows(0, 0, null), grows(5, 0, null), grows(0, 5, 1.5)]).toEqual([false, false, false])
})
