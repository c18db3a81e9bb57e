// Logs in at the URL of its argument. For each input line "PATH FILE", it saves a screenshot, and prints the page's text on one line.
import { createInterface } from 'node:readline'
import { launch, ready, visitor } from './browser.ts'

const url = process.argv[2] ?? ''
const browser = await launch()
try {
  const page = await (await visitor(browser, { viewport: { width: 1440, height: 900 } })).newPage()
  await page.goto(url)
  await ready(page)
  for await (const line of createInterface({ input: process.stdin })) {
    const [path = '', ...file] = line.split(' ')
    await page.goto(new URL(path, url).href)
    await page.locator('main table, .verdict-line:not(.stale)').first().waitFor({ state: 'attached' }) // one cluster's overview has no table
    await page.waitForTimeout(1000) // charts load after the tables
    await page.screenshot({ path: file.join(' '), fullPage: true })
    console.log((await page.locator('body').innerText()).replace(/\s+/g, ' '))
    await page.goto('about:blank')
  }
} finally {
  await browser.close()
}
