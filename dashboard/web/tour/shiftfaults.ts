// A shift changes one route, and says what became of it in each way in which it can fail. Needs the subsets of the canary.
import assert from 'node:assert/strict'
import type { Locator, Page } from 'playwright-core'

type Isthmus = (...args: string[]) => string

const writes = '**/api/isthmus/v1/route/shop/reviews'
const screenshots = process.env['ISTHMUS_SCREENSHOTS']

async function shoot(page: Page, name: string) {
  if (screenshots) await page.screenshot({ path: `${screenshots}/${name}.png` })
}

async function fill(form: Locator, west: number) {
  await form.getByLabel('Weight of west').fill(String(west))
  await form.getByLabel('Weight of north').fill(String(100 - west))
}

async function preview(form: Locator, west: number) {
  await fill(form, west)
  await form.getByRole('button', { name: 'Preview' }).click()
  await form.locator('.diff .more', { hasText: `weight: ${west}\n` }).first().waitFor()
}

/** doubleClick clicks twice at one place of the screen, whatever has moved there in between. */
async function doubleClick(page: Page, button: Locator, delay: number) {
  await button.click({ trial: true })
  const box = (await button.boundingBox())!
  const click = () => page.mouse.click(box.x + box.width / 2, box.y + box.height / 2)
  await click()
  await page.waitForTimeout(delay)
  await click()
}

/** onScreen waits until all of an element can be seen without scrolling. */
async function onScreen(page: Page, element: Locator) {
  await page.waitForFunction((e) => {
    const { top, bottom } = e!.getBoundingClientRect()
    return top >= 0 && bottom <= innerHeight
  }, await element.elementHandle())
}

export async function shiftFaults(page: Page, origin: string, isthmus: Isthmus) {
  const size = page.viewportSize()!
  await page.setViewportSize({ width: 1280, height: 800 })
  isthmus('apply', '-f', 'tour/routes.yaml')
  const weights = () => {
    const object = JSON.parse(isthmus('get', 'virtualservice', 'reviews', '-n', 'shop', '-o', 'json')) as { spec: { http: { route: { weight: number }[] }[] } }
    return object.spec.http.map((h) => h.route.map((r) => r.weight).join('/')).join(' ')
  }
  let posts = 0
  page.on('request', (r) => { posts += Number(r.method() === 'POST' && r.url().includes('/route/')) })
  await page.goto(origin + '/route/shop/reviews')
  const [checkout, rest] = [page.getByRole('region', { name: 'http[0] checkout' }), page.getByRole('region', { name: 'http[1] rest' })]
  const apply = rest.getByRole('button', { name: 'Apply' })
  const applied = page.getByRole('status').filter({ hasText: 'Applied as' })

  // The preview uses a request of its own route.
  await checkout.getByRole('heading', { name: 'header x-team is blue and path starts with /checkout' }).waitFor()
  await shoot(page, 'forms')
  await preview(checkout, 43)
  assert.match(await checkout.locator('.draft').innerText(), /GET \/checkout[^]*north\s+0%\s+57%/)
  await shoot(page, 'preview')
  await checkout.getByRole('button', { name: 'Discard' }).click()

  // Apply sends the fields as they are after the preview, once, and for one route.
  await preview(rest, 50)
  await fill(rest, 80)
  await rest.locator('.diff .more', { hasText: 'weight: 80' }).waitFor()
  await doubleClick(page, apply, 0)
  await onScreen(page, applied)
  assert.deepEqual([weights(), posts], ['100/0 80/20', 1])
  await shoot(page, 'applied')

  await page.reload()
  await doubleClick(page, page.getByRole('button', { name: 'Undo' }), 300)
  await applied.waitFor()
  await page.getByRole('button', { name: 'Roll back' }).first().click({ trial: true }) // buttons work again
  assert.deepEqual([weights(), posts], ['100/0 90/10', 2])
  await shoot(page, 'undone')

  // A refusal is shown beside the button, and the input stays.
  await preview(rest, 60)
  const refusal = { error: { code: 'forbidden', message: 'you have no permission to change routes in this namespace', hint: '' } }
  await page.route(writes, (r) => r.fulfill({ status: 403, json: refusal }), { times: 1 })
  await apply.click()
  await onScreen(page, rest.locator('.actions').getByRole('alert').filter({ hasText: 'The change was not applied. you have no permission' }))
  assert.deepEqual([weights(), await rest.getByLabel('Weight of west').inputValue()], ['100/0 90/10', '60'])
  await shoot(page, 'refused')

  // Another user's change arrives first. It must be reviewed, and the input stays.
  await page.route(writes, (r) => {
    isthmus('route', 'set-weight', 'reviews', '-n', 'shop', 'west=70,north=30', '--route', 'rest')
    return r.continue()
  }, { times: 1 })
  await Promise.all([page.waitForResponse((r) => r.status() === 409), apply.click()])
  const review = rest.getByRole('button', { name: 'Review the new version' })
  await review.waitFor()
  assert.deepEqual([weights(), await apply.isDisabled(), await rest.getByLabel('Weight of west').inputValue()], ['100/0 70/30', true, '60'])
  await shoot(page, 'stale')
  await review.click()

  // The change is applied, but its response is lost.
  await page.route(writes, async (r) => {
    await r.fetch({ headers: await r.request().allHeaders() })
    await r.abort('connectionreset')
  }, { times: 1 })
  await apply.click()
  await rest.getByText('These weights are already applied.').waitFor()
  await onScreen(page, rest.getByRole('alert').filter({ hasText: 'It is unknown whether the change was applied' }))
  assert.deepEqual([weights(), await page.getByText('was not applied').count()], ['100/0 60/40', 0])
  await shoot(page, 'unknown')

  await gatewayAndExplain(page, origin)
  await page.goto(origin + '/route/shop/front?w=v1=90,v2=10')
  await page.locator('.draft').getByText('clients of the short name front').waitFor()
  await page.getByRole('button', { name: 'Apply' }).scrollIntoViewIfNeeded()
  await shoot(page, 'short-name')
  for (const kind of ['virtualservice', 'gateway']) isthmus('delete', kind, 'visitors', '-n', 'shop')
  for (const kind of ['virtualservice', 'destinationrule', 'serviceexport', 'service']) isthmus('delete', kind, 'front', '-n', 'shop')
  await page.setViewportSize(size)
}

async function gatewayAndExplain(page: Page, origin: string) {
  await page.goto(origin + '/route/shop/visitors')
  const form = page.getByRole('region', { name: 'http[0]' })
  await preview(form, 50)
  assert.match(await form.locator('.draft').innerText(), /\.isthmus-system[^]*north\s+10%\s+50%/)
  await shoot(page, 'gateway')
  const gateway = /\S+\.isthmus-system/.exec(await form.locator('.draft h3').first().innerText())![0]
  await form.getByRole('button', { name: 'Apply' }).click()
  await page.getByRole('status').filter({ hasText: 'Applied as' }).waitFor()

  await page.goto(`${origin}/explain?from=${gateway}&host=visitors.example.com`)
  await page.locator('.verdict', { hasText: 'is forwarded' }).waitFor()
  await page.goto(origin + '/explain?from=shop/storefront&host=reviews.shop.svc.clusterset.local&path=checkout')
  await page.getByLabel('Headers').fill('X-Team: blue')
  await page.getByRole('button', { name: 'Explain' }).click()
  await page.locator('.steps', { hasText: 'route checkout' }).waitFor()
  await page.locator('.command', { hasText: 'clusterset.local/checkout --header X-Team=blue' }).waitFor()
  await shoot(page, 'explain')

  await page.goto(origin + '/whatif?if=file:canary.yaml')
  await page.getByText('the dashboard cannot read files').waitFor()
}
