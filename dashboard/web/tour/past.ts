// Edits a route, denies requests in another cluster, and then moves the time slider to before the denial.
// With ISTHMUS_PICTURES it saves screenshots in that directory.
import assert from 'node:assert/strict'
import { execFile, execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { promisify } from 'node:util'
import type { Page } from 'playwright-core'
import { isthmus, launch, program, ready, seen, visitor } from './browser.ts'

const pictures = process.env['ISTHMUS_PICTURES']
const canary = readFileSync('../../test/e2e/testdata/etcd/canary.yaml', 'utf8')
const lockdown = `{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: lockdown, namespace: shop},
  spec: {selector: {matchLabels: {app: reviews}}}}`
const ratings = 'ratings.shop.svc.clusterset.local'
const query = (expression: string) => 'query?' + new URLSearchParams({ expression })
const denied = query('sum(increase(istio_requests_total{reporter="source",response_code="403"}[1m]))')
const withHistory = ['overview', 'services', 'service/shop/reviews', 'map', 'routes', 'traces', 'events', 'changes', 'trust', 'findings', 'proxies', denied]
const withoutHistory = ['tap', 'federation', 'workloads', 'gateways', 'access/shop/reviews', 'route/shop/reviews', 'whatif?if=cluster:north=gone']

const apply = (cluster: string, input: string) => execFileSync(program, ['--cluster', cluster, 'apply', '-f', '-'], { input })
const weigh = (west: number) => apply('east', canary.replace('weight: 10', `weight: ${100 - west}`).replace('weight: 90', `weight: ${west}`))
const call = (path = '/', ...more: string[]) => isthmus('demo', 'call', '--from', 'east', '--to', 'reviews.shop.svc.clusterset.local' + path, '--rps', '20', '--count', '60', ...more)
const row = (page: Page, text: RegExp) => page.locator('tbody tr', { hasText: text })

const browser = await launch()
try {
  const page = await (await visitor(browser, { viewport: { width: 1440, height: 900 }, locale: 'en-US', acceptDownloads: true })).newPage()
  page.on('pageerror', (e) => assert.fail(e))
  await page.goto(isthmus('demo', 'dashboard'))
  await ready(page)
  weigh(100)
  call()
  weigh(50)
  call('/traced', '--header', `traceparent=00-${'7'.repeat(32)}-${'1'.repeat(16)}-01`)
  const then = Math.floor(Date.now() / 1000)
  await page.waitForTimeout(2000) // proxies report every two seconds
  apply('west', lockdown)
  weigh(80)
  call()
  await present(page)
  await past(page, await slide(page, then))
  await live(page)
  await rotation(page)
  await lost(page)
  await outage(page)
} finally {
  await browser.close()
}

async function open(page: Page, path: string, at = '') {
  const url = new URL('/' + path, page.url())
  if (at) url.searchParams.set('at', at)
  await page.goto(url.href)
  await ready(page)
  await page.getByText('Loading…').first().waitFor({ state: 'detached' })
}

async function picture(page: Page, name: string) {
  if (pictures) await page.screenshot({ path: `${pictures}/past-${name.replace(/\W.*/, '')}.png`, fullPage: true })
}

async function present(page: Page) {
  await open(page, 'events')
  await row(page, /AuthorizationPolicy shop\/lockdown\s*west/).waitFor()
  for (const change of [/100\/0 to .* 50\/50/, /50\/50 to .* 80\/20/]) await row(page, change).waitFor()
  await picture(page, 'now_events')
  await open(page, 'changes')
  await row(page, /shop\/lockdown\s*west/).waitFor()
  await picture(page, 'now_changes')
  await open(page, 'service/shop/reviews')
  await row(page, /50\/50 → .*80\/20/).waitFor()
  await picture(page, 'now_service')
  for (const [expression, value] of [['vector(1234567)', /1,234,567/], ['1/0', /∞/]] as const) {
    await open(page, query(expression))
    await row(page, value).waitFor()
  }
  await open(page, denied)
  await page.locator('.plot canvas').waitFor()
  await picture(page, 'now_query')
  await open(page, 'traces')
  await row(page, /\/traced/).waitFor()
  const [file] = await Promise.all([page.waitForEvent('download'), page.getByRole('button', { name: 'CSV' }).click()])
  assert.match(readFileSync(await file.path(), 'utf8'), /\/traced,.*,7{32}/)
  await picture(page, 'now_traces')
  seen("events and changes have each edit, and another cluster's policy")
}

/** slide moves the slider to a time, tries the keys while it has the focus, and returns the time as the address has it. */
async function slide(page: Page, then: number): Promise<string> {
  await open(page, 'overview')
  const slider = page.getByRole('slider')
  await page.waitForFunction((at) => Number(document.querySelector<HTMLInputElement>('.cursor input')?.max) > at, then)
  await slider.fill(String(then))
  await page.locator('.then').waitFor()
  const at = new URL(page.url()).searchParams.get('at') ?? ''
  assert.equal(Date.parse(at) / 1000, then)
  await slider.press('[')
  await page.waitForURL((url) => Date.parse(url.searchParams.get('at') ?? '') < Date.parse(at))
  await slider.press('.')
  await page.locator('.then').waitFor({ state: 'detached' })
  seen('the slider selects a time, and the keys work after it')
  return at
}

async function past(page: Page, at: string) {
  const undated: string[] = []
  page.on('request', (r) => {
    const url = new URL(r.url())
    const asked = url.pathname.endsWith('/stream') ? url.searchParams.getAll('page') : url.pathname.startsWith('/api/') ? [url.pathname + url.search] : []
    undated.push(...asked.filter((text) => !text.endsWith('status') && !text.includes('at=' + at)))
  })
  await page.goto(new URL('/settings?at=' + at, page.url()).href)
  undated.length = 0 // the previous page's requests
  for (const path of withHistory) {
    await open(page, path, at)
    const text = await page.locator('main').innerText()
    assert.doesNotMatch(text, /lockdown|80\/20|denying/, path)
    assert.equal(text.match(/no history/g)?.length ?? 0, path.startsWith('service/') ? 1 : 0, path) // a service's expected shares
    await picture(page, path)
  }
  await page.getByText('No data in this time range').waitFor()
  await open(page, 'events', at)
  await row(page, /100\/0 to .* 50\/50/).waitFor()
  const charts = page.waitForResponse(/\/charts\?/)
  await open(page, 'service/shop/reviews', at)
  assert.equal(((await (await charts).json()) as { end: number }).end, Date.parse(at))
  for (const path of withoutHistory) {
    await open(page, path, at)
    await page.getByText('This data has no history').waitFor()
  }
  await picture(page, 'none')
  assert.deepEqual(undated, [], 'requests without the selected time')
  seen(`${withHistory.length} pages show the selected time, and ${withoutHistory.length} say that they have no history`)
}

/** live checks that a slow request outlasts 200 newer ones, and that the duration filter shows only it. */
async function live(page: Page) {
  apply('east', `{apiVersion: networking.istio.io/v1, kind: VirtualService, metadata: {name: slow, namespace: shop}, spec: {hosts: [${ratings}],
    http: [{match: [{uri: {exact: /slow}}], fault: {delay: {fixedDelay: 0.6s, percentage: {value: 100}}}, route: [{destination: {host: ${ratings}}}]},
      {route: [{destination: {host: ${ratings}}}]}]}}`)
  const send = (path: string, count: number) => isthmus('demo', 'call', '--from', 'east', '--to', ratings + path, '--rps', '40', '--count', `${count}`)
  for (const filter of ['sort=-took', 'min=500ms']) {
    await open(page, `tap?to=ratings.shop&${filter}`)
    while (await row(page, /\/slow/).count() === 0) send('/slow', 1)
    send('/fast', 260)
    if (filter === 'sort=-took') await page.getByText('slowest before them').waitFor()
    else assert.equal(await row(page, /\/fast/).count(), 0)
    assert.match(await page.locator('tbody tr').first().innerText(), /\/slow/)
  }
  await picture(page, 'now_tap')
  seen('a slow request stays in the live list, and a filter finds it')
}

async function lost(page: Page) {
  for (const [target, state] of [['west/controlplane', 'control plane unreachable'], ['west', 'dead']] as const) {
    isthmus('demo', 'fault', 'kill', target)
    for (const path of ['events', 'changes']) {
      await open(page, path)
      await row(page, /west/).getByText(state, { exact: true }).waitFor()
      await picture(page, `now_${path}_${state}`)
    }
  }
  seen('events and changes tell a lost control plane from a dead cluster')
}

async function rotation(page: Page) {
  await open(page, 'trust')
  const rotated = promisify(execFile)(program, ['--cluster', 'east', 'trust', 'rotate', '--soak', '3s'])
  for (; rotated.child.exitCode === null; await page.waitForTimeout(100)) {
    const states = (await page.locator('tbody .chip').allInnerTexts()).join()
    assert.doesNotMatch(states, /behind/)
    if (states.includes('in progress')) await picture(page, 'now_rotating')
  }
  await rotated
  await page.locator('.notice', { hasText: 'root CA rotated' }).waitFor()
  await picture(page, 'now_rotated')
  seen('a rotation shows its progress and its success')
}

async function outage(page: Page) {
  await open(page, 'trust')
  const command = await page.locator('.command code').last().innerText()
  const flags = command.replace(/ trust status$/, '')
  assert.notEqual(flags, 'isthmus', command)
  isthmus('demo', 'fault', 'kill', 'east/controlplane')
  await page.reload()
  await page.locator('.outage code', { hasText: flags + ' check' }).waitFor()
  seen('commands keep their flags while the control plane is down')
}
