// What every tour needs: the demo's commands, and a browser.
import { execFileSync } from 'node:child_process'
import { chromium, type Browser, type BrowserContext, type BrowserContextOptions, type Page } from 'playwright-core'

export const program = process.env['ISTHMUS'] ?? 'isthmus'
export const isthmus = (...args: string[]) => execFileSync(program, args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'inherit'] }).trim()
export const seen = (what: string) => console.log(what)
export const patience = 120_000 // ms; nothing takes a tenth of it, unless the machine has much else to do

export async function launch(): Promise<Browser> {
  const executablePath = execFileSync(`${import.meta.dirname}/../../../hack/chromium.sh`, { encoding: 'utf8' }).trim()
  return chromium.launch({ executablePath, args: ['--no-sandbox', '--disable-gpu'] })
}

/** visitor is a browser of somebody else. All that is waited for in it may take as long as our patience lasts. */
export async function visitor(browser: Browser, options: BrowserContextOptions = {}): Promise<BrowserContext> {
  const context = await browser.newContext(options)
  context.setDefaultTimeout(patience)
  return context
}

/** ready waits until a page shows what it is about. */
export const ready = (page: Page) => page.locator('main table, main form, main .empty, main pre').first().waitFor().catch(async (cause: unknown) => {
  throw new Error(`${page.url()} is not ready, and shows:\n${await page.locator('body').innerText()}`, { cause })
})
