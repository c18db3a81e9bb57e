// The steps of tour.ts for the service graph and the banners.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import type { Page } from 'playwright-core'
import { isthmus, program, seen } from './browser.ts'

/** drawn waits for a node, edge or cluster on the canvas, by the text that screen readers get. */
const drawn = (page: Page, text: RegExp) => page.locator('.stage [role=option]', { hasText: text }).first().waitFor({ state: 'attached' })

/** The graph follows a request from the ingress gateway into both other clusters. The URL holds the selection. */
export async function graph(page: Page, origin: string) {
  const file = '../../test/e2e/testdata/dashboard/ingress.yaml'
  isthmus('--cluster', 'east', 'apply', '-f', file)
  const { clusters } = JSON.parse(isthmus('demo', 'status', '-o', 'json')) as { clusters: { ingress?: { http: string } }[] }
  const ingress = `http://${clusters.find((c) => c.ingress)!.ingress!.http}/`
  for (let served = 0, attempts = 0; served < 30; attempts++) {
    assert.ok(attempts < 300, 'the ingress gateway does not serve the storefront')
    if (await fetch(ingress).then(async (r) => r.ok && !!(await r.text()), () => false)) served++
    else await page.waitForTimeout(200)
  }
  isthmus('--cluster', 'east', 'delete', '-f', file)
  const toWest = '../../test/e2e/testdata/etcd/canary.yaml'
  isthmus('--cluster', 'north', 'apply', '-f', toWest)
  isthmus('demo', 'call', '--from', 'north', '--to', 'storefront.shop.svc.cluster.local', '--count', '20')
  await page.goto(origin + '/map')
  await drawn(page, /shop\/storefront · north → shop\/reviews · west/) // between two other clusters
  isthmus('--cluster', 'north', 'delete', '-f', toWest)
  await drawn(page, /istio-ingressgateway · east → shop\/storefront · east/)
  await drawn(page, /shop\/storefront · east → shop\/reviews · north/)
  await drawn(page, /shop\/storefront · east → shop\/ledger · west/)

  await page.locator('select[name=namespace]').selectOption('shop')
  await page.locator('select[name=service]').selectOption('shop/ledger')
  await page.locator('select[name=hops]').selectOption('1')
  assert.match(page.url(), /namespace=shop&service=shop%2Fledger&hops=1/)
  await page.reload()
  await drawn(page, /→ shop\/ledger · west/)
  assert.equal(await page.locator('.stage [role=option]', { hasText: 'ratings' }).count(), 0, 'the focus does not narrow the graph')
  assert.match(await page.locator('.command code').last().innerText(), /^isthmus --cluster east edges ledger -n shop --hops 1 --by-service/)
  seen('the graph follows a request from the ingress gateway through three clusters, and can be focused')
  await denials(page, origin)
}

/** Requests that a policy denies are counted on their edge. */
async function denials(page: Page, origin: string) {
  const file = '../../test/e2e/testdata/dashboard/deny.yaml'
  isthmus('--cluster', 'east', 'apply', '-f', file)
  await page.goto(origin + '/map?service=shop/storefront')
  const edge = page.locator('.stage [role=option]', { hasText: /shop\/caller · east → shop\/storefront · east: denying.*denied by a policy/ })
  for (let attempts = 0; (await edge.count()) === 0; attempts++) {
    assert.ok(attempts < 40, 'the graph shows no denials')
    spawnSync(program, ['demo', 'call', '--from', 'east', '--to', 'storefront.shop.svc.cluster.local', '--count', '10'])
    await page.waitForTimeout(1500)
  }
  isthmus('--cluster', 'east', 'delete', '-f', file)
  seen('denied requests are on their edge')
}

/** While west is down, every page announces it and names its state alike, and its services stay in its group. */
export async function lostCluster(page: Page, origin: string) {
  for (const path of ['services', 'service/shop/ledger', 'federation', 'trust', 'map']) {
    await page.goto(`${origin}/${path}`)
    await page.locator('.notice', { hasText: 'Cluster west is dead' }).waitFor()
    await page.locator('tbody tr', { hasText: 'west' }).locator('.chip, .place').filter({ hasText: 'dead' }).first().waitFor()
  }
  await drawn(page, /^Cluster west · dead/)
  await drawn(page, /^shop\/ledger · west · dead/)
  assert.equal(await page.locator('.stage [role=option]', { hasText: 'external' }).count(), 0, 'a service of a lost cluster is shown as external')
  for (const path of ['events', 'changes']) {
    await page.goto(`${origin}/${path}`)
    await page.locator('tbody tr', { hasText: 'west' }).getByText('dead', { exact: true }).first().waitFor()
  }
  await page.goto(origin + '/whatif?if=cluster:north=gone')
  await page.locator('tbody tr', { hasText: 'west' }).locator('.chip', { hasText: 'dead' }).first().waitFor()
  seen('a lost cluster is announced on every page and stays in the graph')
}
