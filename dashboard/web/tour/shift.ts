// A canary goes from 90/10 to 50/50 and back, by the page alone. The rule stays, for who looks at it next.
import assert from 'node:assert/strict'
import type { Page } from 'playwright-core'
import { shiftFaults } from './shiftfaults.ts'

/** shift changes weights as a person does: looks at them first, applies them, and takes them back. isthmus runs a command in east. */
export async function shift(page: Page, origin: string, isthmus: (...args: string[]) => string) {
  isthmus('apply', '-f', '../../test/e2e/testdata/etcd/canary.yaml')
  const weights = () => {
    const rule = JSON.parse(isthmus('get', 'virtualservice', 'reviews', '-n', 'shop', '-o', 'json')) as { spec: { http: { route: { weight: number }[] }[] } }
    return rule.spec.http[0]!.route.map((r) => r.weight).join('/')
  }
  const becomes = async (want: string) => {
    await page.getByRole('status').filter({ hasText: 'Applied' }).waitFor()
    assert.equal(weights(), want)
  }
  await page.goto(origin + '/routes')
  await page.getByRole('link', { name: 'VirtualService shop/reviews' }).click()
  await page.getByLabel('Weight of west').fill('60')
  assert.ok(await page.getByRole('button', { name: 'Preview' }).isDisabled(), 'weights of 70 together can be looked at')
  await page.getByLabel('Weight of west').fill('50')
  await page.getByLabel('Weight of north').fill('50')
  await page.getByRole('button', { name: 'Preview' }).click()
  const draft = page.locator('.draft')
  await draft.locator('.diff').filter({ hasText: '+      weight: 50' }).waitFor()
  assert.equal(await draft.locator('tr', { hasText: 'north' }).filter({ hasText: '50%' }).count(), 1, 'the preview does not say that north gets half')
  assert.equal(weights(), '90/10', 'looking at weights has changed them')
  await draft.getByRole('button', { name: 'Apply' }).click()
  await becomes('50/50')
  await page.reload() // what was said of the last change is gone then
  await page.getByRole('button', { name: 'Undo' }).click()
  await becomes('90/10')
  await shiftHTTPRoute(page, origin, isthmus)
  await shiftFaults(page, origin, isthmus)
}

/** shiftHTTPRoute moves traffic from a Service to its ServiceImport, and removes the route again. */
async function shiftHTTPRoute(page: Page, origin: string, isthmus: (...args: string[]) => string) {
  const file = '../../test/e2e/testdata/gatewayapi/import.yaml'
  isthmus('apply', '-f', file)
  await page.goto(origin + '/routes')
  await page.getByRole('link', { name: 'HTTPRoute shop/reviews' }).click()
  await page.getByLabel('Weight of reviews', { exact: true }).fill('50')
  await page.getByLabel('Weight of serviceimport/reviews').fill('50')
  await page.getByRole('button', { name: 'Preview' }).click()
  await page.locator('.draft').getByRole('button', { name: 'Apply' }).click()
  await page.getByRole('status').filter({ hasText: 'Applied' }).waitFor()
  const route = JSON.parse(isthmus('get', 'httproute', 'reviews', '-n', 'shop', '-o', 'json')) as { spec: { rules: { backendRefs: { weight: number }[] }[] } }
  assert.deepEqual(route.spec.rules[0]!.backendRefs.map((b) => b.weight), [50, 50])
  isthmus('delete', '-f', file)
}
