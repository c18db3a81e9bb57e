// Writes the tables of some pages to a file, as JSON: by page and table, rows of cells by their column's title.
// With ISTHMUS_PICTURES it saves a screenshot of each page in that directory.
//
//   node tour/tables.ts FILE PATH...
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { isthmus, launch, ready, visitor } from './browser.ts'

const [file, ...paths] = process.argv.slice(2)
const pictures = process.env['ISTHMUS_PICTURES']

function readTables() {
  const text = (cell: Element) => cell.textContent.trim()
  return Object.fromEntries([...document.querySelectorAll('main [role=region]:has(table)')].map((table) => {
    const titles = [...table.querySelectorAll('th')].map(text)
    const cells = (row: Element) => Object.fromEntries([...row.children].map((cell, i) => [titles[i], text(cell)]))
    return [table.getAttribute('aria-label'), [...table.querySelectorAll('tbody tr')].map(cells)]
  }))
}

const browser = await launch()
try {
  const url = isthmus('demo', 'dashboard')
  const page = await (await visitor(browser, { viewport: { width: 1600, height: 900 }, locale: 'en-US' })).newPage()
  const wrong: string[] = []
  page.on('pageerror', (e) => wrong.push(e.message))
  await page.goto(url)
  await ready(page)
  if (pictures) mkdirSync(pictures, { recursive: true })
  const tables: Record<string, unknown> = {}
  for (const path of paths) {
    await page.goto(new URL(url).origin + path)
    await page.locator('main [role=region] table').first().waitFor()
    tables[path] = await page.evaluate(readTables)
    if (pictures) await page.screenshot({ path: `${pictures}/tables${path.replace(/\W+/g, '-')}.png`, fullPage: true })
  }
  assert.deepEqual(wrong, [])
  writeFileSync(file!, JSON.stringify(tables))
} finally {
  await browser.close()
}
