// Finds the six incidents that TestDashboardExplainsIncidents stages, as an on-call engineer would: from the list of services, with at most
// two clicks. With ISTHMUS_PICTURES it saves a screenshot of each in that directory.
import assert from 'node:assert/strict'
import { mkdirSync } from 'node:fs'
import type { Locator, Page } from 'playwright-core'
import { isthmus, launch, ready, seen, visitor } from './browser.ts'

const pictures = process.env['ISTHMUS_PICTURES']
const viewport = { width: 1440, height: 900 }

/** A Row is the name of a table, and the texts of some cells in one of its rows. */
type Row = [table: string, ...cells: (string | RegExp)[]]

interface Incident {
  name: string
  /** The service to select in the list. */
  service: string
  /** The deepest failing dependency, to select next, and what its notice says. */
  deepest?: { service: string; says: RegExp }
  rows: Row[]
}

const incidents: Incident[] = [
  { name: 'bad-canary', service: 'checkout', rows: [['failures', 'the server responded with an error', '500', 'west', 'v2']] },
  {
    name: 'slow-dependency', service: 'front', deepest: { service: 'stock', says: /shop\/stock in north · the client gave up/ },
    rows: [['failures', 'the client gave up', 'north', 'west']],
  },
  { name: 'remote-deny', service: 'vault', rows: [['denials', 'authorization policy', 'shop/lockdown', 'west']] },
  { name: 'route-timeout', service: 'search', rows: [['failures', 'the route\'s timeout expired', '504', 'north']] },
  { name: 'full-connection-pool', service: 'images', rows: [['failures', 'the connection pool is full', '503', 'east']] },
  { name: 'no-healthy-endpoint', service: 'mail', rows: [['failures', 'no healthy endpoint', '503'], ['clusters', 'north', /\bdown/]] },
]

const linkTo = (service: string) => `a[href="/service/shop/${service}"]`

const browser = await launch()
try {
  const url = isthmus('demo', 'dashboard')
  const page = await (await visitor(browser, { viewport, locale: 'en-US' })).newPage()
  const wrong: string[] = []
  page.on('pageerror', (e) => wrong.push(e.message))
  await page.goto(url)
  await ready(page)
  page.setDefaultTimeout(40_000) // shorter than usual, so that a run reports every incident that it does not find
  if (pictures) mkdirSync(pictures, { recursive: true })
  for (const incident of incidents) {
    try {
      await page.goto(new URL(url).origin + '/services')
      await find(page, incident)
      seen(`${incident.name}: the service, the cluster and the cause are on screen`)
    } catch (e) {
      wrong.push(incident.name)
      seen(`${incident.name}: ${String(e)}\n${page.url()} shows:\n${await page.locator('body').innerText()}`)
    }
    await picture(page, incident.name)
  }
  await page.goto(new URL(url).origin)
  await ready(page)
  await picture(page, 'start-page')
  assert.deepEqual(wrong, [], 'incidents that were not found, and errors of the page')
} finally {
  await browser.close()
}

async function find(page: Page, { name, service, deepest, rows }: Incident) {
  const listed = page.locator('main tbody tr', { has: page.locator(linkTo(service)) }).first()
  await onScreen(listed.locator('.chip.failing, .chip.denying, .chip.down'))
  await listed.locator(linkTo(service)).click()
  if (deepest) {
    const notice = page.locator('.deepest', { hasText: deepest.says })
    await onScreen(notice)
    await rowOf(page, ['dependencies', `shop/${deepest.service}`]).first().waitFor()
    await picture(page, name + '-first-click')
    await notice.locator(linkTo(deepest.service)).first().click()
  }
  await onScreen(page.locator('h1', { hasText: `shop/${deepest?.service ?? service}` }))
  for (const row of rows) await onScreen(rowOf(page, row))
}

function rowOf(page: Page, [table, ...cells]: Row): Locator {
  const all = page.getByRole('region', { name: table, exact: true }).locator('tbody tr')
  return cells.reduce((rows, text) => rows.filter({ has: page.locator('td', { hasText: text }) }), all)
}

/** onScreen waits for an element, and requires that it is visible without scrolling. */
async function onScreen(what: Locator) {
  await what.first().waitFor()
  const bottom = await what.first().evaluate((e) => e.getBoundingClientRect().bottom + scrollY)
  assert.ok(bottom <= viewport.height, `${String(what)} ends at ${bottom} px, below the screen`)
}

async function picture(page: Page, name: string) {
  if (pictures) await page.screenshot({ path: `${pictures}/incident-${name}.png` })
}
