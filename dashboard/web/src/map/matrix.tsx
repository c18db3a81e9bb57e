import { useEffect, useRef, useState } from 'preact/hooks'
import type { Matrix } from '../data'
import { whole } from '../format'
import { save } from '../parts'
import { language, t } from '../text'
import { cells } from './cells'
import { coloursOf, scheme } from '../theme'

const named = 40 // clusters up to which names stand at the sides
const numbered = 36 // pixels of a cell from which it shows its number

const rgb = (colour: string) => (colour.match(/[\d.]+/g) ?? []).map(Number)

/** MatrixPicture has a row for each cluster that calls, and a column for each that is called. */
export function MatrixPicture({ data }: { data: Matrix }) {
  const canvas = useRef<HTMLCanvasElement>(null)
  const [at, point] = useState<[number, number] | null>(null)
  const n = data.clusters.length
  const side = n <= named ? 130 : 0
  const cell = Math.max(1, Math.min(84, Math.floor(820 / n)))
  const size = side + n * cell
  useEffect(() => {
    const [c, g] = [canvas.current, canvas.current?.getContext('2d')]
    if (!c || !g || n === 0) return
    const colours = coloursOf(c.parentElement!)
    const compact = new Intl.NumberFormat(language.value, { notation: 'compact' })
    const small = document.createElement('canvas')
    small.width = small.height = n
    small.getContext('2d')!.putImageData(new ImageData(cells(data, rgb(colours.well), rgb(colours.failing), rgb(colours.surface)), n, n), 0, 0)
    c.width = c.height = size
    g.fillStyle = colours.surface
    g.fillRect(0, 0, size, size)
    g.imageSmoothingEnabled = false
    g.drawImage(small, side, side, n * cell, n * cell)
    g.strokeStyle = colours.quiet
    g.strokeRect(side + 0.5, side + 0.5, n * cell - 1, n * cell - 1)
    if (!side) return
    g.fillStyle = colours.text
    g.font = `${Math.min(13, cell)}px system-ui, sans-serif`
    g.textBaseline = 'middle'
    g.textAlign = 'center'
    for (const [from, to, requests, failing] of cell >= numbered ? data.pairs : []) {
      const [x, y, text] = [side + (to + 0.5) * cell, side + (from + 0.5) * cell, (failing ? '▲ ' : '') + compact.format(requests)]
      const width = Math.min(cell - 4, g.measureText(text).width + 10)
      g.fillStyle = colours.surface
      g.fillRect(x - width / 2, y - 10, width, 20)
      g.fillStyle = failing ? colours.failing : colours.text
      g.fillText(text, x, y, cell - 6)
    }
    g.fillStyle = colours.text
    data.clusters.forEach((name, i) => {
      const middle = side + (i + 0.5) * cell
      g.textAlign = 'right'
      g.fillText(name, side - 6, middle, side - 10)
      g.save()
      g.translate(middle, side - 6)
      g.rotate(-Math.PI / 2)
      g.textAlign = 'left'
      g.fillText(name, 0, 0, side - 10)
      g.restore()
    })
  }, [data, scheme.value, language.value])
  const move = (e: PointerEvent) => {
    const scale = size / canvas.current!.clientWidth
    const place = (x: number) => Math.floor((x * scale - side) / cell)
    const [to, from] = [place(e.offsetX), place(e.offsetY)]
    point(from >= 0 && to >= 0 && from < n && to < n ? [from, to] : null)
  }
  const pair = at && data.pairs.find(([from, to]) => from === at[0] && to === at[1])
  return (
    <figure class="map matrix">
      <div><canvas ref={canvas} aria-hidden="true" onPointerMove={move} onPointerLeave={() => point(null)} /></div>
      <p class="told">{at ? `${data.clusters[at[0]]} → ${data.clusters[at[1]]}: ${whole(pair?.[2] ?? 0, language.value)} ${t('requests')}${pair?.[3] ? ' · ' + t('failing') : ''}` : <span class="quiet">{t('callerDown')}</span>}</p>
      <figcaption><span>{t('minute')}: <i class="swatch faint" /> {t('fewer')} <i class="swatch" /> {t('busier')} <i class="swatch failing" /> {t('failingOrDenied')}</span> <button type="button" onClick={() => canvas.current?.toBlob((b) => b && save('matrix.png', 'image/png', b))}>PNG</button></figcaption>
    </figure>
  )
}
