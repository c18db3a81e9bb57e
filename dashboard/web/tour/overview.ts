// Plays faults under HTTP, gRPC and TCP traffic. After each, the first screen must agree with what the clients counted.
// With ISTHMUS_PICTURES it saves a screenshot of each in that directory.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import type { Page } from 'playwright-core'
import { isthmus, launch, patience, program, ready, seen, visitor } from './browser.ts'

const pictures = process.env['ISTHMUS_PICTURES']
const [rps, seconds] = [5, 12]
/** Fewer failures than this are no problem. */
const few = 3
const hosts = { storefront: 'storefront.shop.svc.cluster.local', reviews: 'reviews.shop.svc.clusterset.local', inventory: 'inventory.shop.svc.clusterset.local', ledger: 'ledger.shop.svc.clusterset.local' }
type Name = keyof typeof hosts
const denial = '../../test/e2e/testdata/dashboard/deny.yaml'
const run = promisify(execFile)

interface Scenario {
  name: string
  /** It starts a second after the clients. */
  fault?: string[]
  repair?: string[]
  /** The clients' calls go to these services. The storefront calls the others, which would add to their counts. */
  called?: Name[]
  /** The services whose clients must see failures. */
  harms?: Name[]
  lost?: string
  why?: RegExp
}

const scenarios: Scenario[] = [
  { name: 'nothing-wrong' },
  { name: 'gateway-rollout', fault: ['demo', 'fault', 'restart', 'north/gateway'] },
  { name: 'link-cut', fault: ['demo', 'fault', 'cut', 'west'], repair: ['demo', 'fault', 'restore', 'west'], harms: ['ledger'], lost: 'west', why: /west is (unreachable|dead)/ },
  { name: 'healed' },
  { name: 'killed-cluster', fault: ['demo', 'fault', 'kill', 'north'], repair: ['demo', 'fault', 'restore', 'north'], lost: 'north', why: /north is (unreachable|dead).*shop\/reviews served by \w+/s },
  {
    name: 'denied-client', fault: ['--cluster', 'east', 'apply', '-f', denial], called: ['storefront'], harms: ['storefront'],
    why: /denied by authorization.* shop\/no-callers in east\s+Clients\s+shop\/caller\S* in east/,
  },
]

const browser = await launch()
try {
  const page = await (await visitor(browser, { viewport: { width: 1440, height: 900 }, locale: 'en-US' })).newPage()
  page.on('pageerror', (e) => assert.fail(e))
  await page.goto(isthmus('demo', 'dashboard'))
  await ready(page)
  for (const scenario of scenarios) await play(page, scenario)
} finally {
  await browser.close()
}

async function failures(service: Name): Promise<[Name, number]> {
  const { stdout } = await run(program, ['demo', 'call', '--from', 'east', '--to', hosts[service], '--rps', `${rps}`, '--count', `${rps * seconds}`, '--timeout', '20s', '-o', 'json'])
  const { failed, byCode } = JSON.parse(stdout) as { failed: number; byCode: Record<string, number> }
  return [service, failed + (byCode['403'] ?? 0)]
}

async function play(page: Page, s: Scenario): Promise<void> {
  await page.locator('.verdict-line.well').waitFor() // the failures before have left the last minute
  const clients = Promise.all((s.called ?? ['reviews', 'inventory', 'ledger']).map(failures))
  await page.waitForTimeout(1000)
  if (s.fault) await run(program, s.fault)
  const counted = new Map(await clients)
  for (const service of s.harms ?? []) assert.ok(counted.get(service)! > rps, `${s.name}: ${counted.get(service)} calls to ${service} failed`)
  await page.waitForTimeout(6000) // for the last reports, so that an earlier state cannot pass
  let wrong = await disagreements(page, s, counted)
  for (const limit = Date.now() + patience / 4; wrong.length > 0 && Date.now() < limit; wrong = await disagreements(page, s, counted)) await page.waitForTimeout(500)
  if (pictures) await page.screenshot({ path: `${pictures}/overview-${s.name}.png` })
  assert.deepEqual(wrong, [], `${s.name}:\n${await page.locator('main').innerText()}`)
  seen(`${s.name}: the clients' failures were ${JSON.stringify(Object.fromEntries(counted))}; "${await page.locator('.verdict-line').innerText()}"`)
  if (s.repair) await run(program, s.repair)
}

async function disagreements(page: Page, s: Scenario, counted: Map<Name, number>): Promise<string[]> {
  const problems = await page.locator('.problems > li').all()
  const texts = await page.locator('.problems > li').allInnerTexts()
  const wrong: string[] = []
  for (const [service, failed] of counted) {
    const about = []
    for (const p of problems) if (await p.locator(`a[href="/service/shop/${service}"]`).count() > 0) about.push(...await p.allInnerTexts())
    const shown = Number(/(\d+) of \d+/.exec(about.join(' '))?.[1] ?? 0)
    if (failed >= few ? Math.abs(shown - failed) > failed / 10 : about.length > 0 && !s.lost) wrong.push(`${failed} calls to ${service} failed; its problems are: ${about.join(' ')}`)
  }
  const notReady = await page.locator('.cards li', { hasNotText: 'ready' }).locator('a').allInnerTexts()
  if (notReady.join() !== (s.lost ?? '')) wrong.push(`the clusters that are not ready are ${notReady.join()}`)
  if (s.why && !s.why.test(texts.join(' '))) wrong.push(`no cause matches ${String(s.why)}`)
  const calm = await page.locator('.verdict-line.well').count() === 1
  if (calm !== (!s.lost && [...counted.values()].every((n) => n < few))) wrong.push(`the verdict is ${await page.locator('.verdict-line').innerText()}`)
  return wrong
}
