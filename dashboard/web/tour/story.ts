// What somebody who runs a mesh does in a day, by the page: shift a canary, see what the loss of a cluster would do and what it does, and watch
// the root of trust being replaced. Against a demo that runs, as tour.ts. With ISTHMUS_RECORDING all of it is recorded there: npx playwright show-trace FILE.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Page } from 'playwright-core'
import { isthmus, launch, patience, program, ready, seen, visitor } from './browser.ts'
import { shift } from './shift.ts'

const recording = process.env['ISTHMUS_RECORDING']
const east = (...args: string[]) => isthmus('--cluster', 'east', ...args)
const host = (service: string) => service + '.shop.svc.clusterset.local'

const browser = await launch()
const context = await visitor(browser, { viewport: { width: 1440, height: 900 } })
await context.tracing.start({ screenshots: true, title: 'a day with a mesh' })
try {
  const page = await context.newPage()
  const url = isthmus('demo', 'dashboard')
  const origin = new URL(url).origin
  await page.goto(url)
  await ready(page)
  await shift(page, origin, east)
  for (const kind of ['virtualservice', 'destinationrule']) east('delete', kind, 'reviews', '-n', 'shop')
  seen('a canary went from 90/10 to 50/50 and back')
  await loss(page, origin)
  await rotation(page, origin)
} finally {
  await context.tracing.stop(recording ? { path: recording } : {})
  await browser.close()
}

/** What nobody would answer without west is what nobody answers without it. */
async function loss(page: Page, origin: string) {
  for (const service of ['reviews', 'ledger']) isthmus('demo', 'call', '--from', 'east', '--to', host(service), '--count', '50')
  await page.goto(origin + '/whatif')
  await page.getByRole('button', { name: 'west', exact: true }).click()
  const foreseen = page.locator('.banner', { hasText: 'No endpoints would remain' })
  await foreseen.filter({ hasText: host('ledger') }).waitFor()
  const hosts = ((await foreseen.textContent()) ?? '').match(/[a-z0-9-]+(?=\.shop\.svc)/g) ?? []
  await page.goto(origin + '/services')
  await ready(page)
  // Those that no cluster is known to answer. Of one that is dead only what it said last is known, so they are stale, until calls fail.
  const unanswered = async () => (await page.locator('tbody tr', { has: page.locator('.chip:is(.stale, .down, .failing)') }).locator('td:first-child').allTextContents()).map((n) => n.replace('shop/', ''))
  const becomes = async (want: string[]) => {
    for (const begun = Date.now(); (await unanswered()).join() !== want.join(); await page.waitForTimeout(200)) {
      assert.ok(Date.now() - begun < patience, `nobody answers ${await unanswered()}, and it was foreseen of ${want}`)
    }
  }
  await becomes([])
  isthmus('demo', 'fault', 'kill', 'west')
  await becomes(hosts)
  isthmus('demo', 'fault', 'restore', 'west')
  await becomes([])
  seen(`without west nobody answered ${hosts.join(', ')}, as was foreseen`)
}

/** The page shows the phases in their order, and at the end all clusters with the new root. */
async function rotation(page: Page, origin: string) {
  await page.goto(origin + '/trust')
  const roots = page.locator('table').first().locator('tbody code')
  await roots.first().waitFor()
  const before = await roots.first().textContent()
  const command = spawn(program, ['--cluster', 'east', 'trust', 'rotate'], { stdio: ['ignore', 'ignore', 'inherit'] })
  const ended = once(command, 'exit') as Promise<[number]>
  let going = true
  void ended.then(() => { going = false })
  const phases: string[] = []
  const announced = page.locator('.notice', { hasText: 'root CA rotation is in progress' })
  await announced.waitFor()
  while (going) {
    const phase = await page.locator('.phases [aria-current]').textContent({ timeout: 500 }).catch(() => null)
    if (phase && phase !== phases.at(-1)) phases.push(phase)
    await page.waitForTimeout(100)
  }
  assert.equal((await ended)[0], 0, 'the rotation failed')
  await page.locator('.phases [aria-current]').waitFor({ state: 'detached' })
  await announced.waitFor({ state: 'detached' })
  const order = await page.locator('.phases li').allTextContents()
  assert.ok(phases.length > 1, `only ${phases.join(', ')} was seen`)
  assert.deepEqual(phases, order.filter((p) => phases.includes(p)), 'phases in another order')
  const after = new Set(await roots.allTextContents())
  assert.ok(after.size === 1 && !after.has(before ?? ''), `${[...after].join(', ')} after ${before}`)
  seen(`the root was replaced: ${phases.join(', ')}`)
}
