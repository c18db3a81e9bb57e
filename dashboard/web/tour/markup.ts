// The step of tour.ts for names that contain HTML.
import assert from 'node:assert/strict'
import type { BrowserContext } from 'playwright-core'
import { ready, seen } from './browser.ts'

const markup = '<img src=x data-injected>'

/**
 * markupStaysText adds HTML to the names of another cluster and its services in every response, as if no server had validated them.
 * No page may interpret it.
 */
export async function markupStaysText(context: BrowserContext, origin: string, paths: string[]) {
  const page = await context.newPage()
  const errors: string[] = []
  page.on('pageerror', (e) => errors.push(e.message))
  await page.addInitScript((html) => {
    const original = window.fetch
    window.fetch = async (...request) => {
      const response = await original(...request)
      const rename = new TransformStream<string, string>({ transform: (text, out) => out.enqueue(text.replace(/\b(west|ledger|ratings)\b/g, '$1' + html)) })
      return new Response(response.body?.pipeThrough(new TextDecoderStream()).pipeThrough(rename).pipeThrough(new TextEncoderStream()), response)
    }
  }, markup)
  const shown: string[] = []
  for (const path of paths) {
    await page.goto(`${origin}/${path === 'map' ? 'map?all=1' : path}`)
    await ready(page)
    if (path === 'map') await page.locator('.stage [role=option]', { hasText: markup }).first().waitFor({ state: 'attached' })
    assert.equal(await page.locator('[data-injected]').count(), 0, `${path} interprets HTML in a name`)
    if ((await page.locator('main').textContent())?.includes(markup)) shown.push(path)
  }
  await page.close()
  assert.deepEqual(errors, [])
  for (const path of ['services', 'federation', 'trust', 'events']) assert.ok(shown.includes(path), `${path} does not show the name`)
  seen(`HTML in names is text on ${shown.length} pages, and interpreted on none of ${paths.length}`)
}
