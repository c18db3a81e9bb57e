// The shared dashboard in a real browser, with a real control plane and OIDC provider on loopback. ISTHMUS names the CLI.
import assert from 'node:assert/strict'
import { execFileSync, spawn, spawnSync, type ChildProcess } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import type { BrowserContext, Page } from 'playwright-core'
import { launch, patience, program, ready, seen, visitor } from './browser.ts'
import { provide } from './provider.ts'

const markup = '<img src=x onerror=document.title=1>'
const dir = mkdtempSync(tmpdir() + '/shared-')
const [origin, adminAddress, secret] = [`http://127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`, randomUUID()]
const children: ChildProcess[] = []
let log = ''
const provider = await provide(origin + '/auth/callback', secret, { ann: ['shop'], bob: ['sre'], [markup]: [] })
const browser = await launch()
try {
  await startMesh()
  await startDashboard()
  const [ann, bob] = await Promise.all([signIn('ann', '/service/shop/reviews?from=link'), signIn('bob', '/services')])
  await ann.locator('main h1', { hasText: 'reviews' }).waitFor()
  await bob.locator('tbody tr', { hasText: 'vault' }).first().waitFor()
  seen('two users are signed in at once, each at the link that they opened')
  await everyPage(ann)
  await permissions(ann, bob)
  await reopen(ann)
  const nobody = await signIn(markup, '/')
  await nobody.locator('.account', { hasText: markup }).waitFor()
  assert.equal(await nobody.locator('img[src=x]').count(), 0, 'a user name became markup')
  assert.equal((await ask(nobody, 'services')).status, 403)
  seen('a user without a group sees nothing, and markup in a name is text')
  await bob.getByRole('button', { name: 'Sign out' }).click()
  await bob.locator('main.sign-in').waitFor()
  assert.equal((await ask(bob, 'services')).status, 401)
  await local()
} catch (e) {
  console.error(log.slice(-4000))
  throw e
} finally {
  await browser.close()
  provider.close()
  await Promise.all(children.map((c) => c.exitCode === null && c.kill() && once(c, 'exit')))
  rmSync(dir, { recursive: true })
}

async function freePort(): Promise<number> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  await once(server.close(), 'close')
  return port
}

function start(path: string, ...args: string[]): ChildProcess {
  const child = spawn(path, args, { stdio: ['ignore', 'pipe', 'pipe'] })
  child.stderr.on('data', (text: Buffer) => { log += text.toString() })
  children.push(child)
  return child
}

async function until(attempt: () => unknown) {
  for (const end = Date.now() + patience; ; await sleep(200)) {
    try { return await attempt() } catch (e) { if (Date.now() > end) throw e }
  }
}

function administer(input: string, ...args: string[]) {
  return execFileSync(program, ['--admin', dir + '/run/admin.sock', ...args], { input, stdio: 'pipe' })
}

async function startMesh() {
  start(program + '-controlplane', '--dir', dir + '/data', '--run', dir + '/run', '--admin-listen', adminAddress, '--allow-tap')
  await until(() => administer('', 'cluster', 'status'))
  administer('', 'cluster', 'init', 'east', '--federation', 'mesh.example.com', '--gateway', '127.0.0.1:15443')
  for (const [namespace, name] of [['shop', 'reviews'], ['vault', 'payroll']]) {
    const [metadata, apiVersion] = [{ namespace, name }, 'networking.istio.io/v1']
    const objects = [
      { apiVersion: 'v1', kind: 'Service', metadata, spec: { selector: { app: name }, ports: [{ name: 'http', port: 80 }] } },
      { apiVersion, kind: 'DestinationRule', metadata, spec: { host: name, subsets: [{ name: 'v1', labels: { version: 'v1' } }] } },
      { apiVersion, kind: 'VirtualService', metadata, spec: { hosts: [name], http: [{ name: markup, route: [{ destination: { host: name, subset: 'v1' } }] }] } },
    ]
    administer(objects.map((o) => JSON.stringify(o)).join('\n---\n'), 'apply', '-f', '-')
  }
}

async function startDashboard() {
  writeFileSync(dir + '/secret', secret, { mode: 0o600 })
  const serve = (name: string, ...flags: string[]) => {
    administer('', 'admin', 'credential', 'create', name, '--address', adminAddress, '--out', `${dir}/${name}.json`, ...flags)
    return ['dashboard', 'serve', '--credential', `${dir}/${name}.json`, '--listen', new URL(origin).host, '--external-url', origin, '--allow-tap',
      '--oidc-issuer', provider.issuer, '--oidc-client-id', 'isthmus', '--oidc-client-secret-file', dir + '/secret', '--grant', 'view:shop=shop', '--grant', 'tap:sre=*']
  }
  assert.match(spawnSync(program, serve('full'), { encoding: 'utf8', timeout: patience }).stderr, /not read-only/)
  seen('the dashboard rejects an admin credential')
  start(program, ...serve('reader', '--read-only'))
  await until(() => fetch(origin + '/healthz'))
}

/** signIn opens a link in a new browser, and must end up there. */
async function signIn(user: string, link: string): Promise<Page> {
  const page = await (await visitor(browser, { viewport: { width: 1280, height: 720 } })).newPage()
  await page.goto(origin + link)
  await page.locator('main.sign-in a').waitFor()
  await picture(page, 'sign-in')
  await page.locator('main.sign-in a').click()
  await page.getByLabel('User').fill(user)
  await page.getByRole('button', { name: 'Continue' }).click()
  await page.locator('.account', { hasText: `oidc:${user}@example.com` }).waitFor()
  if (link !== '/') assert.equal(page.url(), origin + link)
  return page
}

async function picture(page: Page, name: string) {
  const folder = process.env['ISTHMUS_PICTURES']
  if (folder) await page.screenshot({ path: `${folder}/${name}.png` })
}

/** ask sends a request as the page does. Of a stream, it returns the first event. */
function ask(page: Page, path: string) {
  return page.evaluate(async (to) => {
    const response = await fetch(to.startsWith('/') ? to : '/api/isthmus/v1/' + to, { headers: { 'Isthmus-Page-Secret': localStorage.getItem('isthmus-secret') ?? '' } })
    if (response.headers.get('Content-Type') !== 'text/event-stream') return { status: response.status, text: await response.text() }
    const reader = response.body!.getReader()
    const text = new TextDecoder().decode((await reader.read()).value)
    await reader.cancel()
    return { status: response.status, text }
  }, path)
}

async function everyPage(ann: Page) {
  const links = await ann.locator('#app > nav a').evaluateAll((all) => all.map((a) => (a as HTMLAnchorElement).pathname))
  for (const link of links.splice(0)) {
    await ann.goto(origin + link)
    await ready(ann)
    const tabs = await ann.locator('.tabs a').evaluateAll((all) => all.map((a) => (a as HTMLAnchorElement).pathname))
    links.push(...(tabs.length > 0 ? tabs : [link]))
  }
  assert.ok(links.length > 16, `the navigation has only ${links.join()}`)
  for (const link of [...links, '/route/shop/reviews', '/map?all=1', '/services?all=1']) {
    await ann.goto(origin + link)
    await ready(ann)
    assert.doesNotMatch(await ann.content(), /vault|payroll/, link)
    assert.equal(await ann.locator('main img').count(), 0, `${link} shows a name as markup`)
  }
  const row = await ann.locator('tbody tr', { hasText: 'reviews' }).first().boundingBox()
  assert.ok(row && row.x > 100 && row.y < 500, `the table is not beside the navigation: ${JSON.stringify(row)}`)
  await picture(ann, 'restricted')
  seen(`${links.length} pages show no other namespace`)
}

async function permissions(ann: Page, bob: Page) {
  const queries = ['/api/v1/label/namespace/values', '/api/v1/query?query=isthmus_service_endpoints', 'query?expression=isthmus_service_endpoints']
  for (const path of ['services', 'routes', 'search?q=r', ...queries]) {
    await until(async () => assert.match((await ask(bob, path)).text, /vault/, path))
    const { status, text } = await ask(ann, path)
    assert.equal(status, 200, `${path}: ${text}`)
    assert.doesNotMatch(text, /vault|payroll/, path)
  }
  for (const path of ['service/vault/payroll', 'route/vault/payroll', 'trust']) {
    assert.deepEqual([(await ask(ann, path)).status, (await ask(bob, path)).status], [403, 200], path)
  }
  assert.match((await ask(ann, 'tap')).text, /no permission/)
  assert.match((await ask(bob, 'tap')).text, /^event: data/)
  await until(() => assert.match(log, /"action":"tap","user":"oidc:bob@example.com","outcome":"ok"/))
  seen('the API, PromQL and tap follow the permissions of each user')
}

/** reopen closes the only tab, and opens two. */
async function reopen(page: Page, at = origin) {
  const context: BrowserContext = page.context()
  await page.close()
  for (const tab of [await context.newPage(), await context.newPage()]) {
    await tab.goto(at + '/services')
    await tab.locator('tbody tr', { hasText: 'reviews' }).first().waitFor()
  }
  await context.close()
}

async function local() {
  const [line] = await once(start(program, '--admin', dir + '/run/admin.sock', 'dashboard', '--page', 'services').stdout!, 'data') as [Buffer]
  const page = await (await visitor(browser)).newPage()
  await page.goto(line.toString().trim())
  await ready(page)
  await reopen(page, new URL(page.url()).origin)
  seen('the local dashboard survives a closed tab and admits a second one')
}
