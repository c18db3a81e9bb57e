// A tour of the dashboard in a real browser, against a demo that runs: ISTHMUS is the program, the demo is that of ISTHMUS_DEMO_DIR.
// It prints what it has seen, a line each, and fails at the first thing that is wrong. With ISTHMUS_PICTURES it leaves pictures there.
// With --short it only logs in and opens every page.
import { spawn } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import type { BrowserContext, Locator, Page } from 'playwright-core'
import { isthmus, launch, program, ready, seen, visitor } from './browser.ts'
import { graph, lostCluster } from './graph.ts'
import { markupStaysText } from './markup.ts'

const pictures = process.env['ISTHMUS_PICTURES']

const pages = ['overview', 'services', 'service/shop/reviews', 'map', 'explain?from=storefront-1.shop&host=reviews.shop.svc.clusterset.local', 'whatif?if=cluster:north=gone', 'routes', 'route/shop/reviews?w=west=50,north=50', 'traces', 'tap', 'query?expression=sum+by+(destination_cluster)+(rate(istio_requests_total[1m]))', 'map?cluster=west', 'map?as=clusters', 'map?as=matrix', 'access/shop/ratings', 'access/shop/reviews', 'workloads', 'workload/shop/storefront-1', 'gateways', 'federation', 'events', 'trust', 'findings', 'proxies', 'changes', 'settings']

const browser = await launch()
try {
  const context = await visitor(browser, { viewport: { width: 1440, height: 900 }, acceptDownloads: true })
  const url = isthmus('demo', 'dashboard')
  const origin = new URL(url).origin
  const page = await context.newPage()
  const wrong: string[] = []
  page.on('pageerror', (e) => wrong.push(e.message))
  page.on('console', (m) => { if (m.type() === 'error') wrong.push(`${m.text()} (${m.location().url})`) })

  const begun = Date.now()
  await page.goto(url)
  await ready(page)
  seen(`figure: first numbers after ${Date.now() - begun} ms`)
  const again = Date.now()
  await page.reload()
  await ready(page)
  seen(`figure: loaded again after ${Date.now() - again} ms`)
  assert.ok(!page.url().includes('token'), 'the token stays in the address')

  await door(url, context, origin)
  if (process.argv.includes('--short')) {
    await opens(page, origin)
  } else {
    await numbers(page, origin)
    await graph(page, origin)
    await keyboard(page, origin)
    await calls(page, origin)
    wrong.splice(0) // the browser tells of each answer that is an error, and one was wanted
    await exports(page, origin)
    isthmus('--cluster', 'east', 'apply', '-f', '../../test/e2e/testdata/etcd/canary.yaml') // there is a rule to look at
    pages.push(await trace(page, origin))
    await looks(page, origin)
    await markupStaysText(context, origin, pages)
    for (const kind of ['virtualservice', 'destinationrule']) isthmus('--cluster', 'east', 'delete', kind, 'reviews', '-n', 'shop')
    await broken(page, origin)
  }
  assert.deepEqual(wrong, [], 'the browser complains')
} finally {
  await browser.close()
}

/** An address lets one browser in, once; another tab of that browser is let in by the first. */
async function door(url: string, context: BrowserContext, origin: string) {
  const stranger = await (await visitor(browser)).newPage()
  await stranger.goto(url)
  await stranger.locator('.locked').waitFor()
  const answer = await stranger.request.get(origin + '/api/isthmus/v1/services')
  assert.equal(answer.status(), 401)
  await stranger.context().close()
  const second = await context.newPage()
  await second.goto(origin + '/map')
  await ready(second)
  await second.close()
  seen('an address that was used lets nobody in, and a second tab is let in')
}

/** New requests appear on the page, and every page shows its content. */
async function opens(page: Page, origin: string) {
  isthmus('--cluster', 'east', 'apply', '-f', '../../test/e2e/testdata/etcd/canary.yaml') // the page of a route needs one
  await page.goto(origin + '/services')
  await ready(page)
  isthmus('demo', 'call', '--from', 'east', '--to', 'ratings.shop.svc.clusterset.local', '--count', '20')
  await page.locator('tbody tr', { hasText: 'ratings' }).locator('td', { hasText: '%' }).first().waitFor()
  for (const path of pages) {
    await page.goto(`${origin}/${path}`)
    await ready(page)
  }
  await page.goto(origin + '/map?all=1')
  await page.getByRole('option', { name: /^shop\/reviews · west/ }).first().waitFor({ state: 'attached' }) // the layout worker has run
  await page.goto(origin + '/workloads')
  await page.getByRole('slider').press('Home')
  await page.getByText('This data has no history').waitFor()
  await page.getByRole('slider').press('.')
  await page.locator('main table').waitFor()
  seen(`${pages.length} pages have opened`)
}

/** What is on the page is as often as somebody calls, soon after he has begun, and what the command says. */
async function numbers(page: Page, origin: string) {
  const rps = 100
  await page.goto(origin + '/services?q=ratings')
  await ready(page)
  const begun = Date.now()
  const calls = spawn(program, ['demo', 'call', '--from', 'east', '--to', 'ratings.shop.svc.clusterset.local', '--rps', `${rps}`, '--count', `${20 * rps}`], { stdio: 'ignore' })
  const done = new Promise((ended) => calls.on('exit', ended))
  const cell = page.locator('tbody tr', { hasText: 'ratings' }).locator('td', { hasText: '/s' }).first()
  for (const seconds = () => (Date.now() - begun) / 1000; ;) {
    const text = await cell.innerText()
    if (Math.abs(perSecond(text) - rps) <= rps / 10) {
      seen(`figure: ${text} of ${rps} calls a second are on the page after ${seconds()} s`)
      break
    }
    assert.ok(calls.exitCode === null, `after ${seconds()} s the page says ${text}, and ${rps} calls come each second`)
    await page.waitForTimeout(50)
  }
  await page.goto(origin + '/service/shop/ratings')
  await ready(page)
  const said = JSON.parse(isthmus('--cluster', 'east', 'stat', 'service', 'ratings', '-n', 'shop', '-o', 'json')) as { items: { cluster: string; rps: number }[] }
  for (const { cluster, rps } of said.items) {
    const row = page.getByRole('region', { name: 'clusters', exact: true }).locator('tr', { hasText: cluster })
    const text = await row.locator('td').nth(3).innerText()
    assert.ok(Math.abs(perSecond(text) - rps) <= Math.max(0.5, rps * 0.1), `${cluster}: the page says ${text}, isthmus stat ${rps}/s`)
  }
  seen(`the page and isthmus stat say the same of ${said.items.length} clusters`)
  await done
}

function perSecond(text: string): number {
  return text.startsWith('<') ? 0 : Number(text.replace('/s', '').replace(',', ''))
}

/** trace opens a trace that crosses clusters, and returns its path. */
async function trace(page: Page, origin: string): Promise<string> {
  const id = '7'.repeat(32)
  isthmus('demo', 'call', '--from', 'east', '--to', 'reviews.shop.svc.clusterset.local', '--count', '1', '--header', `traceparent=00-${id}-${'1'.repeat(16)}-01`)
  await page.goto(origin + '/traces?q=' + id)
  await page.locator('tbody a').first().click()
  await page.waitForURL('**/trace/*')
  for (const cluster of [/east/, /north|west/]) await page.locator('tbody .branch', { hasText: cluster }).first().waitFor()
  seen('a trace shows its spans in two clusters')
  return new URL(page.url()).pathname.slice(1)
}

/** All of it can be reached without a mouse, and an address that is loaded again gives the same. */
async function keyboard(page: Page, origin: string) {
  await page.goto(origin + '/services')
  await ready(page)
  await page.keyboard.press('f')
  await page.keyboard.type('reviews')
  await page.waitForURL('**/*q=reviews*')
  assert.equal(await page.locator('tbody tr').count(), 1)
  await page.reload()
  await ready(page)
  assert.equal(await page.locator('tbody tr').count(), 1, 'a filter is lost when the page is loaded again')
  await page.locator('tbody a').focus()
  await page.keyboard.press('Enter')
  await page.waitForURL('**/service/shop/reviews')
  for (const [key, path] of [['m', 'map'], ['o', 'routes'], ['e', 'explain'], ['w', 'whatif'], ['r', 'traces'], ['l', 'tap'], ['q', 'query'], ['c', 'federation'], ['v', 'events'], ['t', 'trust'], ['f', 'findings'], ['p', 'proxies'], ['h', 'changes'], ['i', 'overview'], ['s', 'services']]) {
    await page.locator('h1').click()
    await page.keyboard.press('g')
    await page.keyboard.press(key!)
    await page.waitForURL('**/' + path)
    await ready(page)
  }
  await page.locator('h1').click()
  await page.keyboard.press('/')
  await page.keyboard.type('ratings')
  await page.locator('#hits li', { hasText: 'shop/ratings' }).first().waitFor()
  await page.keyboard.press('ArrowDown')
  await page.keyboard.press('ArrowUp')
  await page.keyboard.press('Enter')
  await page.waitForURL('**/service/shop/ratings')
  await ready(page)
  await page.locator('h1').click()
  await page.keyboard.press('?')
  await page.locator('dialog kbd').first().waitFor()
  await page.keyboard.press('Escape')
  await page.locator('dialog').waitFor({ state: 'detached' })
  seen('every page is reached by keys alone')
}

/** A call is on the page while it is fresh; and what the page draws is what the command says. */
async function calls(page: Page, origin: string) {
  await page.goto(origin + '/tap?to=reviews.shop&method=PUT')
  await page.locator('main .empty', { hasText: 'Waiting for matching requests' }).waitFor()
  await page.waitForTimeout(3000) // until proxies know that somebody looks
  isthmus('demo', 'call', '--from', 'east', '--to', 'reviews.shop.svc.clusterset.local', '--method', 'PUT', '--count', '20')
  await page.locator('tbody tr', { hasText: 'PUT' }).first().waitFor()
  await page.goto(origin + '/query?since=5m&expression=' + encodeURIComponent('count by (cluster) (isthmus_build_info)'))
  await page.locator('main .plot canvas').waitFor()
  const said = JSON.parse(isthmus('--cluster', 'east', 'observe', 'query', 'count by (cluster) (isthmus_build_info)', '--since', '5m', '-o', 'json')) as { items: { labels: { cluster?: string } }[] }
  assert.deepEqual((await page.locator('main .table td:first-child').allInnerTexts()).sort(), said.items.map((s) => s.labels.cluster ?? '').sort())
  await page.goto(origin + '/service/shop/ledger') // which speaks TCP
  await page.locator('.charts .plot').first().waitFor()
  await page.goto(origin + '/query?expression=sum(rate(x[1m])')
  await page.locator('main .banner').waitFor()
  seen('a call is on the page while it is fresh, and PromQL has the answer of the command')
}

async function exports(page: Page, origin: string) {
  await page.goto(origin + '/services')
  await ready(page)
  const list = JSON.parse(String(await save(page, page, 'JSON'))) as unknown[]
  const lines = String(await save(page, page, 'CSV')).trim().split('\r\n')
  assert.equal(lines.length, list.length + 1)
  assert.ok(lines[0]!.startsWith('Service,Health,Request rate'), lines[0])
  seen(`${list.length} services were saved as JSON and as CSV`)
  await page.goto(origin + '/map?all=1')
  await page.locator('.stage canvas').waitFor()
  await page.waitForTimeout(500) // the map is drawn after its tables
  const map = await drawn(page, page.locator('.map'))
  for (const cluster of ['east', 'west', 'north']) assert.ok(map.texts.some((text) => text.startsWith(cluster)), map.texts.join())
  let saved = 1
  for (const [language, title] of [['en', 'Request rate'], ['zh', '请求速率']] as const) for (const path of ['service/shop/reviews', 'query?expression=' + encodeURIComponent('sum by (cluster) (isthmus_build_info)')]) {
    await page.evaluate((l) => localStorage.setItem('language', l), language)
    await page.goto(`${origin}/${path}`)
    await page.locator('.plot canvas').first().waitFor()
    for (const chart of await page.locator('figure', { has: page.locator('.plot') }).all()) {
      const { texts, lines } = await drawn(page, chart)
      const legend = (await chart.locator('.plot li').allInnerTexts()).map((said) => said.trim().split(/\s+/))
      for (const [name] of legend) assert.ok(texts.some((text) => text.startsWith(name!)), `${name} is not in ${texts.join()}`)
      assert.ok(texts.some((text) => /^\d\d:\d\d$/.test(text)), 'an axis without times: ' + texts.join())
      assert.ok(lines >= legend.length + legend.filter((said) => said.at(-1) !== '–').length, `${lines} lines and points for ${legend.join('; ')}`)
      saved++
    }
    if (path.startsWith('service')) assert.match((await drawn(page, page.locator('.charts figure').first())).texts[0]!, new RegExp(`shop/reviews · ${title}`))
  }
  await page.evaluate(() => localStorage.setItem('language', 'en'))
  seen(`${saved} pictures were saved as PNG and as SVG`)
}

/** save presses a button, and gives the file that it makes. */
async function save(page: Page, within: Page | Locator, name: string): Promise<Buffer> {
  const [file] = await Promise.all([page.waitForEvent('download'), within.getByRole('button', { name, exact: true }).click()])
  return readFileSync(await file.path())
}

/** drawn saves a picture in both forms, and reads what is in it: its texts, and how many lines and points, without the grid. */
async function drawn(page: Page, picture: Locator): Promise<{ texts: string[]; lines: number }> {
  const [png, svg] = [await save(page, picture, 'PNG'), String(await save(page, picture, 'SVG'))]
  if (pictures) writeFileSync(`${pictures}/saved-${Date.now()}.png`, png)
  assert.equal(png.subarray(1, 4).toString(), 'PNG')
  const read = await page.evaluate((text) => {
    const { documentElement: root } = new DOMParser().parseFromString(text, 'image/svg+xml')
    const size = [Number(root.getAttribute('width')), Number(root.getAttribute('height'))]
    return { name: root.nodeName, size, texts: [...root.querySelectorAll('text')].map((e) => e.textContent ?? ''), lines: root.querySelectorAll('path:not([opacity="0.3"]), circle').length, sharp: devicePixelRatio }
  }, svg)
  assert.equal(read.name, 'svg', svg)
  assert.deepEqual([png.readUInt32BE(16), png.readUInt32BE(20)], read.size.map((n) => Math.floor(n * read.sharp)), 'the two have other sizes')
  return read
}

/** Every page in both languages and colours, wide and narrow, has no fault that axe knows of, and nothing sticks out. */
async function looks(page: Page, origin: string) {
  const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')
  let checked = 0
  for (const path of pages) for (const language of ['en', 'zh']) for (const colorScheme of ['light', 'dark'] as const) {
    await page.emulateMedia({ colorScheme })
    await page.evaluate((l) => localStorage.setItem('language', l), language)
    await page.setViewportSize({ width: checked % 2 ? 390 : 1440, height: 900 })
    await page.goto(`${origin}/${path}`)
    await ready(page)
    await page.evaluate(axe)
    const faults = await page.evaluate(async () => {
      const { violations } = await (window as unknown as { axe: { run: () => Promise<{ violations: { id: string; nodes: { html: string; failureSummary: string }[] }[] }> } }).axe.run()
      return violations.map((v) => `${v.id}: ${v.nodes[0]?.html} ${v.nodes[0]?.failureSummary}`)
    })
    assert.deepEqual(faults, [], `${path}, ${language}, ${colorScheme}`)
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${path} is wider than the screen`)
    checked++
  }
  await page.evaluate(() => localStorage.setItem('language', 'en'))
  await page.setViewportSize({ width: 1440, height: 900 })
  seen(`axe found nothing in ${checked} views of ${pages.length} pages`)
}

/** A cluster that dies is seen, and so is its return; a page whose control plane is away says so, and comes back by itself. */
async function broken(page: Page, origin: string) {
  await page.goto(origin + '/map?as=clusters')
  await ready(page)
  const west = page.locator('tr', { has: page.getByRole('link', { name: 'west', exact: true }) })
  const time = async (what: string, act: () => void, until: () => Promise<unknown>) => {
    act()
    const begun = Date.now()
    await until()
    seen(`figure: ${what} after ${Date.now() - begun} ms`)
  }
  const then = new Date(Date.now() - 2000).toISOString().replace(/\.\d+Z$/, 'Z')
  await time('a dead cluster is shown', () => isthmus('demo', 'fault', 'kill', 'west'), () => west.locator('.chip:not(.well)').waitFor())
  await lostCluster(page, origin)
  await past(page, origin, then, west)
  await time('its return is shown', () => isthmus('demo', 'fault', 'restore', 'west'), () => west.locator('.chip.well').waitFor())
  await time('a control plane that is away is shown', () => isthmus('demo', 'fault', 'kill', 'east/controlplane'), () => page.locator('.banner').waitFor())
  await time('its return is shown', () => isthmus('demo', 'fault', 'restore', 'east/controlplane'), () => page.locator('.banner').waitFor({ state: 'detached' }))
}

/** Before it died it was well; what has changed since is told; and one key leads back to now. */
async function past(page: Page, origin: string, then: string, west: Locator) {
  await page.goto(`${origin}/map?as=clusters&at=${then}`)
  await page.locator('.then').waitFor()
  await west.locator('.chip.well').waitFor()
  await page.keyboard.press('.')
  await west.locator('.chip:not(.well)').waitFor()
  assert.ok(!page.url().includes('at='), page.url())
  await page.goto(`${origin}/changes`)
  await page.locator('tbody tr', { hasText: 'Cluster' }).filter({ hasText: 'west' }).waitFor()
  await page.goto(`${origin}/map?as=clusters`)
  await west.waitFor()
  seen('a cluster that is dead now is well in the past')
}
