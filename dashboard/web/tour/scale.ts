// What a large federation costs a browser. usage: node scale.ts URL [FOLDER for pictures] [graph]
// It prints a line for each figure, then opens ten pages, says "open", and closes them when its input ends.
// With "graph" it only measures the service graph.
import { once } from 'node:events'
import type { CDPSession, Page } from 'playwright-core'
import { launch, visitor } from './browser.ts'

const [url = '', pictures = '', only = ''] = process.argv.slice(2)
const origin = new URL(url).origin
const browser = await launch()
const figure = (name: string, value: number) => console.log(`figure ${name} = ${Math.round(value * 10) / 10}`)

/** processors is what all processes of the browser have used, in ms. */
const system = await browser.newBrowserCDPSession()
const processors = async () => {
  const { processInfo } = await system.send('SystemInfo.getProcessInfo')
  return 1000 * processInfo.reduce((sum, p) => sum + p.cpuTime, 0)
}

try {
  const context = await visitor(browser, { viewport: { width: 1440, height: 900 } })
  const page = await context.newPage()
  page.on('pageerror', (e) => { console.error(e); process.exitCode = 1 })
  const inside = await context.newCDPSession(page)
  await page.goto(url)
  await page.locator('tbody tr').first().waitFor()

  await (only === 'graph' ? graph(page, inside) : everything(page, inside))
} finally {
  await browser.close()
}

/** graph measures the time from navigation, with an empty cache, until all services are drawn and the graph responds to a key. */
async function graph(page: Page, inside: CDPSession) {
  await inside.send('Network.enable')
  await inside.send('Network.setCacheDisabled', { cacheDisabled: true })
  for (let i = 0; i < 5; i++) {
    await page.goto('about:blank')
    await page.waitForTimeout(3000)
    const begun = performance.now()
    await page.goto(origin + '/map', { waitUntil: 'commit' })
    await page.waitForFunction(() => document.querySelector('.stage canvas[width]'))
    await page.locator('.stage [role=listbox]').press('End')
    await page.waitForFunction(() => document.querySelector('.told')?.textContent?.includes('→'))
    figure('usable ms', performance.now() - begun)
  }
  const drawn = await page.locator('.stage [role=option]').allTextContents()
  figure('clusters', drawn.filter((text) => text.startsWith('Cluster ')).length)
  figure('services', drawn.filter((text) => text.startsWith('shop/') && !text.includes('→')).length)
  figure('edges', drawn.filter((text) => text.includes('→')).length)
  await page.locator('.stage [role=listbox]').blur()
  await frames(page)
  if (!pictures) return
  await page.reload()
  await page.locator('.stage canvas[width]').waitFor()
  await page.screenshot({ path: `${pictures}/graph.png` })
}

async function everything(page: Page, inside: CDPSession) {
  await payload(page, inside, 'services')
  await filter(page, inside)
  await payload(page, inside, 'map')
  await frames(page)
  if (pictures) await paint(page)
  const tabs = ['services', 'services', 'map', 'map', 'map?as=matrix', 'map?cluster=c001', 'map?cluster=c002', 'map?service=shop/reviews-c003', 'service/shop/cart-c001', 'service/shop/cart-c002']
  for (const path of tabs) {
    const tab = await page.context().newPage()
    await tab.goto(`${origin}/${path}`)
    await tab.locator('tbody tr').first().waitFor()
  }
  console.log('open')
  process.stdin.resume()
  await once(process.stdin, 'end')
}

/** payload is what comes over the wire until a page shows its rows, and what it then holds. */
async function payload(page: Page, inside: CDPSession, path: string) {
  let bytes = 0
  const count = (e: { encodedDataLength: number }) => { bytes += e.encodedDataLength }
  await inside.send('Network.enable')
  await inside.send('Network.setCacheDisabled', { cacheDisabled: true })
  inside.on('Network.responseReceived', (e) => count(e.response))
  inside.on('Network.dataReceived', count)
  await page.goto(`${origin}/${path}`)
  await page.locator('tbody tr').first().waitFor()
  figure(path + ' kB', bytes / 1000)
  inside.removeAllListeners()
  await inside.send('Network.disable')
  await inside.send('HeapProfiler.collectGarbage')
  figure(path + '-heap MB', (await inside.send('Runtime.getHeapUsage')).usedSize / 1e6)
}

/** filter types into the filter, letter by letter. */
async function filter(page: Page, inside: CDPSession) {
  await inside.send('Performance.enable', { timeDomain: 'threadTicks' })
  const busy = async () => 1000 * (await inside.send('Performance.getMetrics')).metrics.find((m) => m.name === 'TaskDuration')!.value
  figure('rows', Number((await page.locator('.count').innerText()).replace(/\D/g, '')))
  await page.locator('#filter').focus()
  for (const letter of 'reviews-c07') {
    const before = await busy()
    await page.keyboard.type(letter)
    await page.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))))
    figure('filter CPU-ms', (await busy()) - before)
  }
}

/** frames moves the map about. */
async function frames(page: Page) {
  const box = (await page.locator('.stage').boundingBox())!
  await page.waitForTimeout(1000)
  await page.mouse.move(box.x + 5, box.y + 5)
  await page.mouse.down()
  const [before, count] = [await processors(), 60]
  for (let i = 0; i < count; i++) {
    await page.mouse.move(box.x + 10 + i * 2, box.y + 10 + i)
    await page.evaluate(() => new Promise((done) => requestAnimationFrame(done)))
  }
  figure('frame CPU-ms', ((await processors()) - before) / count)
  await page.mouse.up()
}

async function paint(page: Page) {
  for (const [name, path] of [['services', 'services'], ['map', 'map'], ['region', 'map?region=eu-west-1'], ['matrix', 'map?as=matrix'], ['cluster', 'map?cluster=c001'], ['service', 'map?service=shop/reviews-c003&hops=3']]) {
    await page.goto(`${origin}/${path}`)
    await page.locator('tbody tr').first().waitFor()
    await page.waitForTimeout(2500)
    await page.screenshot({ path: `${pictures}/${name}.png` })
  }
}
