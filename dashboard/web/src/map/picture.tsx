import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import { put, type Drawing, type Point } from '../pen'
import { go } from '../route'
import { Saves } from '../saves'
import { language, t } from '../text'
import { coloursOf, scheme, type Colours } from '../theme'
import { paint } from './paint'
import { finder, whole, zoomed, type Line, type Scene, type Spot, type View } from './scene'

interface Props {
  /** What is drawn in a room of that size. It is made anew when `of` is another. */
  make: (width: number, height: number) => Scene
  of: unknown
  /** What is written on a line. */
  say: (l: Line) => string
  /** What is known of something that somebody points at. */
  about: (what: Spot | Line) => string
  notes: string[]
  /** The size of a layout. The picture grows in height, so that only the window's width scales it down. */
  tall?: { width: number; height: number }
}

const tallest = 1800 // pixels

const keyOf = (o: Spot | Line) => ('road' in o ? o.road.from + ' → ' + o.road.to : o.id)

/** Picture is a scene on a canvas, and the same as a list for who has no mouse or sees no pictures. */
export function Picture({ make, of, say, about, notes, tall }: Props) {
  const stage = useRef<HTMLDivElement>(null)
  const canvas = useRef<HTMLCanvasElement>(null)
  const [size, resize] = useState({ width: 0, height: 0 })
  const [view, look] = useState<View | null>(null)
  const [key, choose] = useState('')
  const drag = useRef<{ at: Point; view: View; moved: boolean } | null>(null)
  const l = language.value
  const scene = useMemo(() => (size.width ? make(size.width, size.height) : null), [of, size, l])
  const find = useMemo(() => scene && finder(scene), [scene])
  const things = useMemo(() => (scene ? [...scene.groups, ...scene.spots, ...scene.lines] : []), [scene])
  const chosen = key ? things.find((o) => keyOf(o) === key) : undefined
  const now = view ?? (scene && whole(scene, size.width, size.height))
  // It has thousands of entries perhaps, and stays as it is while somebody moves the map about.
  const list = useMemo(() => things.map((o, i) => <div key={keyOf(o)} id={'place-' + i} role="option" aria-selected={o === chosen}>{about(o)}</div>), [things, chosen, l])

  const colours = useRef<Colours | null>(null) // of the theme: to ask for them has the browser look at the whole page
  const drawing = (): Drawing | null => {
    if (!scene || !now || !stage.current) return null
    const ink = (colours.current ??= coloursOf(stage.current))
    return { ...size, ground: ink.surface, draw: (pen) => paint(pen, scene, now, size.width, size.height, ink, say, chosen) }
  }

  useEffect(() => {
    const box = stage.current
    if (!box) return
    const seen = new ResizeObserver(() => { resize({ width: box.clientWidth, height: box.clientHeight }); look(null) })
    seen.observe(box)
    return () => seen.disconnect()
  }, [])
  useEffect(() => { colours.current = null }, [scene, scheme.value])
  useEffect(() => {
    const drawn = drawing()
    if (canvas.current && drawn) put(drawn, canvas.current)
  }, [scene, view, key, scheme.value])
  useEffect(() => {
    const turn = (e: WheelEvent) => {
      if (!e.ctrlKey && !e.metaKey) return // the page scrolls
      e.preventDefault()
      look((v) => zoomed(v ?? now!, Math.exp(-e.deltaY / 300), { x: e.offsetX, y: e.offsetY }))
    }
    const c = canvas.current
    c?.addEventListener('wheel', turn, { passive: false })
    return () => c?.removeEventListener('wheel', turn)
  }, [scene])

  const under = (e: PointerEvent) => now && find?.({ x: (e.offsetX - now.x) / now.scale, y: (e.offsetY - now.y) / now.scale }, now.scale)
  const open = (o: Spot | Line | null | undefined) => { if (o && !('road' in o) && o.opens) go(o.opens) }
  const closer = (by: number) => now && look(zoomed(now, by, { x: size.width / 2, y: size.height / 2 }))
  const move = (e: PointerEvent) => {
    const d = drag.current
    if (!d) return choose((o) => { const hit = under(e); return hit ? keyOf(hit) : o && '' })
    const [dx, dy] = [e.offsetX - d.at.x, e.offsetY - d.at.y]
    d.moved ||= Math.hypot(dx, dy) > 4
    if (d.moved) look({ ...d.view, x: d.view.x + dx, y: d.view.y + dy })
  }
  const keys = (e: KeyboardEvent) => {
    const at = chosen ? things.indexOf(chosen) : -1
    const to = { ArrowDown: at + 1, ArrowRight: at + 1, ArrowUp: at - 1, ArrowLeft: at - 1, Home: 0, End: things.length - 1 }[e.key]
    if (to !== undefined) choose(keyOf(things[Math.max(0, Math.min(things.length - 1, to))]!))
    else if (e.key === 'Enter') open(chosen)
    else if (e.key === '+' || e.key === '-') closer(e.key === '+' ? 1.4 : 1 / 1.4)
    else if (e.key === '0') look(null)
    else return
    e.preventDefault()
  }
  return (
    <figure class={tall ? 'map graph' : 'map'}>
      <div class="stage" ref={stage} style={tall && { minHeight: Math.min(tallest, tall.height * Math.min(1, size.width / tall.width)) + 'px' }}>
        <canvas ref={canvas} class={chosen && !('road' in chosen) && chosen.opens ? 'on' : ''} aria-hidden="true"
          onPointerDown={(e) => { if (now) drag.current = { at: { x: e.offsetX, y: e.offsetY }, view: now, moved: false } }} onPointerMove={move}
          onPointerUp={(e) => { if (!drag.current?.moved) open(under(e)); drag.current = null }} onPointerLeave={() => { drag.current = null; choose('') }} />
        <div class="unseen" role="listbox" tabIndex={0} aria-label={t('whereOnMap')} aria-activedescendant={chosen ? 'place-' + things.indexOf(chosen) : undefined} onKeyDown={keys}
          onFocus={() => { if (things[0] && !chosen) choose(keyOf(things[0])) }}>
          {list}
        </div>
      </div>
      <p class="told">{chosen ? about(chosen) : <span class="quiet">{t('pickHint')}</span>}</p>
      <figcaption>
        <span>{[t('minute'), ...notes].join(' · ')}</span>
        <span>
          <button type="button" aria-label={t('zoomOut')} onClick={() => closer(1 / 1.4)}>−</button> <button type="button" aria-label={t('zoomIn')} onClick={() => closer(1.4)}>+</button>{' '}
          <button type="button" onClick={() => look(null)}>{t('whole')}</button> <Saves name="map" drawing={drawing} />
        </span>
      </figcaption>
    </figure>
  )
}

/** drawable tells whether this browser can: else the tables have to do. */
export const drawable = typeof Worker !== 'undefined' && typeof ResizeObserver !== 'undefined' && !!document.createElement('canvas').getContext?.('2d')
