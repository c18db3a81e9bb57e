// Bad days of the dashboard in a real browser, against a demo that runs, as tour.ts.
import assert from 'node:assert/strict'
import type { BrowserContext, Page, Request } from 'playwright-core'
import { isthmus, launch, ready, seen, visitor } from './browser.ts'

const browser = await launch()
try {
  const url = isthmus('demo', 'dashboard')
  const origin = new URL(url).origin
  const context = await visitor(browser, { viewport: { width: 1440, height: 900 } })
  const page = await context.newPage()
  await page.goto(url)
  await ready(page)

  await busy(context, page, origin)
  await hostile(page, origin)
  await refused(context, origin)
  await flood(context, origin)
  await addresses(page, origin)
  await framed(context, origin)
  await streams(page, origin)
  await asleep(context, origin)
  await heldBack(context, origin)
  await old(context, origin)
  await tabs(context, origin)
} finally {
  await browser.close()
}

/** inside waits until a page shows data, and not that it may not. */
function inside(page: Page) { return page.locator('main table').first().waitFor() }

/** A new tab is logged in even while the first one is busy. */
async function busy(context: BrowserContext, page: Page, origin: string) {
  const done = page.evaluate(() => { for (const end = Date.now() + 2000; Date.now() < end;); })
  const other = await context.newPage()
  await other.goto(origin + '/trust')
  await inside(other)
  await done
  await other.close()
  seen('a new tab does not wait for one that is busy')
}

/** What others write, or have somebody open, is text, and turns nothing else around. */
async function hostile(page: Page, origin: string) {
  const text = '<img src=x onerror=document.title=1>\u202eevil'
  for (const path of ['explain?from=storefront-1.shop&host=' + encodeURIComponent(text), 'service/shop/' + encodeURIComponent(text)]) {
    await page.goto(`${origin}/${path}`)
    await page.locator('main', { hasText: '<img src=x' }).waitFor()
    assert.equal(await page.locator('main img').count(), 0, 'text becomes a part of the page')
    await loose(page)
  }
  for (const path of ['services', 'service/shop/reviews', 'trust', 'findings', 'proxies', 'events']) {
    await page.goto(`${origin}/${path}`)
    await ready(page)
    await loose(page)
  }
  seen('markup and marks of direction in what others write are text')
}

/** told opens a page whose data are others than the server's. */
async function told<D>(context: BrowserContext, origin: string, name: string, change: (data: D) => void): Promise<Page> {
  const page = await context.newPage()
  await page.route('**/stream?*', (r) => r.fulfill({ status: 429 })) // so that the page asks
  await page.route('**/v1/' + name, async (r) => {
    const response = await r.fetch()
    const json = (await response.json()) as D
    change(json)
    await r.fulfill({ response, json })
  })
  await page.goto(`${origin}/${name}`)
  await ready(page)
  return page
}

/** What an Envoy says when it refuses something may quote anything, at any length. */
async function refused(context: BrowserContext, origin: string) {
  const text = '<script>document.title=1</script><img src=x onerror=document.title=1>\u202e' + 'x'.repeat(10_000)
  const pages = [
    await told<{ items: object[] }>(context, origin, 'proxies', ({ items }) => Object.assign(items[0]!, { nack: text, health: 'failing', behind: ['routes'] })),
    await told<{ items: object[]; checks: object[] }>(context, origin, 'findings', ({ items, checks }) => {
      items.push({ code: 'ISM0301', level: 'error', object: text, path: text, message: text, fix: text })
      checks.push({ id: 'proxies', status: 'fail', message: text, hint: text })
    }),
  ]
  for (const page of pages) {
    await page.locator('main td', { hasText: text }).first().waitFor()
    assert.equal(await page.locator('main img, main script').count(), 0, 'text becomes a part of the page')
    assert.notEqual(await page.title(), '1')
    assert.ok(await page.locator('main .scroll').evaluateAll((all) => all.every((e) => e.scrollWidth <= 2 * e.clientWidth)), 'a long word pushes the rest of a table away')
    await loose(page)
    await page.close()
  }
  seen('10,000 letters of markup in what a proxy refuses are text')
}

/** The server sends a thousand events at most. They come with the longest texts that it keeps. */
async function flood(context: BrowserContext, origin: string) {
  const begun = Date.now()
  const page = await told<{ items: object[] }>(context, origin, 'events', (data) => {
    const at = new Date().toISOString()
    data.items = Array.from({ length: 1000 }, (_, id) => ({ id, warning: id % 2 === 0, reason: 'Applied', object: `Service ${'n'.repeat(253)}/${id}`, message: 'long '.repeat(80), cluster: 'east', count: 1e6, first: at, last: at }))
  })
  await page.locator('.count', { hasText: '1000' }).waitFor()
  const rows = await page.locator('main tbody tr').count()
  assert.ok(rows < 200, `${rows} rows are in the page`)
  await page.locator('#filter').fill('/999')
  await page.locator('.count', { hasText: '1 / 1000' }).waitFor()
  seen(`figure: a thousand events are shown, and one of them is found, after ${Date.now() - begun} ms`)
  await page.close()
}

/** loose finds texts whose marks of direction would turn what stands beside them. */
async function loose(page: Page) {
  const found = await page.locator('main').evaluate((main) => [...main.querySelectorAll('*')].filter((e) => {
    const { display, unicodeBidi } = getComputedStyle(e)
    return e.textContent && display === 'inline' && !unicodeBidi.includes('isolate')
  }).map((e) => e.outerHTML))
  assert.deepEqual(found, [], 'a mark in one text turns the next one around')
}

/** An address that is wrong, or of another version, gives a page that says so, or what is still meant. */
async function addresses(page: Page, origin: string) {
  const wrong: string[] = []
  const note = (e: Error) => wrong.push(page.url() + ' ' + e.message)
  page.on('pageerror', note)
  const odd = [
    'services?sort=nothing&q=%00', 'services?sort=%E0%A4%A', 'services?q=' + 'a'.repeat(5000), 'service/shop', 'service/shop/nothing', 'service/%2e%2e/%2e%2e', 'service/SHOP/<b>', 'map?at=%3Cscript%3E&zoom=-1e999', 'trace/%F0',
    'explain?from=<b>&host=nothing&port=http', 'explain?host=' + 'a.'.repeat(126) + 'a', 'whatif?if=cluster:=gone', 'whatif?if=%25', 'nothing/of/the/kind', '__proto__', 'constructor',
  ]
  for (const path of odd) {
    await page.goto(`${origin}/${path}`)
    await page.waitForFunction(() => (document.querySelector('main')?.innerText ?? '').trim().split('\n').length > 1, undefined, { timeout: 10_000 }).catch(() => wrong.push(path + ' shows nothing'))
  }
  page.off('pageerror', note)
  assert.deepEqual(wrong, [])
  seen(`${odd.length} addresses that mean nothing give a page that says something`)
}

/** A page of another origin cannot show this one in a frame, nor have the browser ask it for anything. */
async function framed(context: BrowserContext, origin: string) {
  const page = await context.newPage()
  const other = 'http://elsewhere.example/'
  await page.route(other, (r) => r.fulfill({ contentType: 'text/html', body: `<iframe src="${origin}/services"></iframe>` }))
  await page.goto(other)
  await page.waitForTimeout(1000) // there is nothing to see
  assert.equal(await page.frames()[1]!.locator('#app').count(), 0, 'this page can be framed')
  const got = await page.evaluate((at) => fetch(at, { credentials: 'include' }).then((a) => a.status, () => 'refused'), origin + '/api/isthmus/v1/services')
  assert.equal(got, 'refused')
  await page.close()
  seen('another origin can neither frame the page nor read it')
}

function isStream(r: Request) { return r.url().includes('/stream?') }

/** One stream a tab, for all that it shows; none while nobody sees it. */
async function streams(page: Page, origin: string) {
  const open = new Set<Request>()
  const begun = (r: Request) => { if (isStream(r)) open.add(r) }
  const ended = (r: Request) => open.delete(r)
  page.on('request', begun).on('requestfailed', ended).on('requestfinished', ended)
  await page.goto(origin + '/services')
  await ready(page)
  assert.equal(open.size, 1, 'streams of one tab')
  await page.keyboard.press('g')
  await page.keyboard.press('m')
  await page.waitForURL('**/map')
  await ready(page)
  await page.waitForTimeout(500)
  assert.equal(open.size, 1, 'streams after another page was opened')
  const hide = (hidden: boolean) => page.evaluate((h) => {
    Object.defineProperty(document, 'hidden', { value: h, configurable: true })
    document.dispatchEvent(new Event('visibilitychange'))
  }, hidden)
  await hide(true)
  for (let waited = 0; open.size > 0 && waited < 10_000; waited += 100) await page.waitForTimeout(100)
  assert.equal(open.size, 0, 'streams of a tab that nobody sees')
  const again = page.waitForRequest(isStream)
  await hide(false)
  assert.match((await again).headers()['last-event-id'] ?? '', /^\d+\.[0-9a-f]{16}(,\d+\.[0-9a-f]{16})*$/)
  seen('a tab has one stream, closes it when hidden, and goes on with what it had')
}

/** A laptop that has slept for an hour shows what is now, not what was. */
async function asleep(context: BrowserContext, origin: string) {
  const page = await context.newPage()
  await page.clock.install()
  await page.goto(origin + '/services')
  await page.clock.runFor(1000)
  await ready(page)
  const again = page.waitForRequest(isStream)
  await page.clock.fastForward('01:00:00')
  await page.clock.runFor(1000)
  await again
  await page.clock.resume()
  await page.waitForTimeout(1000)
  assert.equal(await page.locator('.banner').count(), 0)
  await page.close()
  seen('a tab that has slept for an hour asks at once')
}

/** Where something in front holds streams back, the page asks again and again. */
async function heldBack(context: BrowserContext, origin: string) {
  const page = await context.newPage()
  await page.route('**/stream?*', () => {}) // no answer ever
  const begun = Date.now()
  await page.goto(origin + '/services')
  await ready(page)
  seen(`figure: without streams first numbers after ${Date.now() - begun} ms`)
  await page.waitForResponse((r) => r.url().endsWith('/v1/services') && r.ok())
  await page.close()
}

/** A browser without canvas, workers and streams that can be read has the tables. */
async function old(context: BrowserContext, origin: string) {
  const page = await context.newPage()
  await page.addInitScript(() => {
    for (const name of ['TextDecoderStream', 'Worker', 'SharedWorker', 'BroadcastChannel', 'EventSource', 'OffscreenCanvas']) Reflect.deleteProperty(window, name)
    HTMLCanvasElement.prototype.getContext = () => null
  })
  const wrong: string[] = []
  page.on('pageerror', (e) => wrong.push(e.message))
  await page.goto(isthmus('demo', 'dashboard').replace('/#', '/map?all=1#'))
  await page.locator('tr', { has: page.getByRole('link', { name: 'west', exact: true }) }).first().waitFor()
  assert.deepEqual(wrong, [])
  await page.goto(origin + '/services')
  await page.locator('tbody tr', { hasText: 'reviews' }).first().waitFor()
  await page.close()
  seen('a browser without canvas, workers and streams has the tables')
}

/** A browser opens six connections to a server. All of 50 tabs show their data all the same, though none of them is hidden. */
async function tabs(context: BrowserContext, origin: string) {
  const all = await Promise.all(Array.from({ length: 50 }, () => context.newPage()))
  const begun = Date.now()
  for (const page of all) await page.goto(origin + '/trust', { waitUntil: 'commit' })
  for (const page of all) await inside(page)
  seen(`figure: ${all.length} tabs show their data after ${Date.now() - begun} ms`)
  await Promise.all(all.map((page) => page.close()))
}
