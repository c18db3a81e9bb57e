import { readFileSync, readdirSync } from 'node:fs'
import { defineConfig, type Plugin } from 'vite'

// Writes the licences of the bundled packages, which the control plane's image must carry.
const licences: Plugin = {
  name: 'licences',
  generateBundle(): void {
    const lock: { packages: Record<string, { dev?: boolean }> } = JSON.parse(readFileSync('package-lock.json', 'utf8'))
    const bundled = Object.entries(lock.packages).filter(([dir, { dev }]) => dir !== '' && !dev)
    const texts = bundled.map(([dir]) => {
      const file = readdirSync(dir).find((name) => /^licen[cs]e/i.test(name)) ?? 'LICENSE'
      return `${dir.replace('node_modules/', '')}\n\n${readFileSync(`${dir}/${file}`, 'utf8')}`
    })
    this.emitFile({ type: 'asset', fileName: 'licenses.txt', source: texts.join('\n\n') })
  },
}

// What is built is committed and has to come out the same everywhere: nothing of the machine or the time goes into it.
export default defineConfig({
  plugins: [licences],
  oxc: { jsx: { runtime: 'automatic', importSource: 'preact' } },
  build: {
    outDir: '../dist',
    emptyOutDir: true,
    target: 'es2022',
    modulePreload: false,
    assetsInlineLimit: 0,
    reportCompressedSize: false,
  },
})
