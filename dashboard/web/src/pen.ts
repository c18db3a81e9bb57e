// A pen draws on the screen, or writes the same as SVG.

export interface Point { x: number; y: number }

/** Ink is how something is drawn; dash has the lengths of strokes and gaps. */
export interface Ink { colour: string; alpha?: number; width?: number; dash?: number[] }

/** Side is where a text is of its point. */
export type Side = 'start' | 'middle' | 'end'

export interface Pen {
  line(through: Point[], ink: Ink): void
  shape(corners: Point[], ink: Ink): void
  circle(at: Point, radius: number, fill: string, ink: Ink): void
  box(at: Point, width: number, height: number, fill: string, ink: Ink): void
  text(at: Point, text: string, size: number, bold: boolean, ink: Ink, behind?: string, side?: Side): void
}

const font = (size: number, bold: boolean) => `${bold ? '600 ' : ''}${size}px system-ui, 'Noto Sans', 'Noto Sans SC', sans-serif`

function canvasPen(g: CanvasRenderingContext2D): Pen {
  const line = (ink: Ink) => {
    g.globalAlpha = ink.alpha ?? 1
    g.strokeStyle = ink.colour
    g.lineWidth = ink.width ?? 1
    g.setLineDash(ink.dash ?? [])
  }
  const filled = (fill: string, ink: Ink) => {
    line(ink)
    g.fillStyle = fill
    g.fill()
    if (ink.width) g.stroke()
  }
  return {
    line(through, ink) {
      line(ink)
      g.beginPath()
      for (const p of through) g.lineTo(p.x, p.y)
      g.stroke()
    },
    shape(corners, ink) {
      g.globalAlpha = ink.alpha ?? 1
      g.fillStyle = ink.colour
      g.beginPath()
      for (const c of corners) g.lineTo(c.x, c.y)
      g.fill()
    },
    circle(at, radius, fill, ink) {
      g.beginPath()
      g.arc(at.x, at.y, radius, 0, 2 * Math.PI)
      filled(fill, ink)
    },
    box(at, width, height, fill, ink) {
      g.beginPath()
      g.roundRect(at.x - width / 2, at.y - height / 2, width, height, Math.min(8, height / 4))
      filled(fill, ink)
    },
    text(at, text, size, bold, ink, behind, side = 'middle') {
      g.globalAlpha = ink.alpha ?? 1
      g.font = font(size, bold)
      g.textAlign = side === 'middle' ? 'center' : side
      g.textBaseline = 'middle'
      if (behind) {
        g.setLineDash([])
        g.lineWidth = 4
        g.lineJoin = 'round'
        g.strokeStyle = behind
        g.strokeText(text, at.x, at.y)
      }
      g.fillStyle = ink.colour
      g.fillText(text, at.x, at.y)
    },
  }
}

const escaped = (text: string) => text.replace(/[&<>"']/g, (c) => `&#${c.charCodeAt(0)};`).replace(/[\u0000-\u0008\u000b\u000c\u000e-\u001f]/g, '')
const n = (x: number) => String(Math.round(x * 10) / 10)

/** svgPen writes to parts, which svg puts together. */
function svgPen(parts: string[]): Pen {
  const line = (ink: Ink) => `stroke="${ink.colour}" stroke-width="${n(ink.width ?? 0)}" opacity="${n(ink.alpha ?? 1)}"${ink.dash?.length ? ` stroke-dasharray="${ink.dash.join(' ')}"` : ''}`
  return {
    line: (through, ink) => { parts.push(`<path d="M${through.map((p) => `${n(p.x)} ${n(p.y)}`).join('L')}" fill="none" ${line(ink)}/>`) },
    shape: (corners, ink) => { parts.push(`<path d="M${corners.map((c) => `${n(c.x)} ${n(c.y)}`).join('L')}Z" fill="${ink.colour}" opacity="${n(ink.alpha ?? 1)}"/>`) },
    circle: (at, r, fill, ink) => { parts.push(`<circle cx="${n(at.x)}" cy="${n(at.y)}" r="${n(r)}" fill="${fill}" ${line(ink)}/>`) },
    box: (at, w, h, fill, ink) => { parts.push(`<rect x="${n(at.x - w / 2)}" y="${n(at.y - h / 2)}" width="${n(w)}" height="${n(h)}" rx="${n(Math.min(8, h / 4))}" fill="${fill}" ${line(ink)}/>`) },
    text: (at, text, size, bold, ink, behind, side = 'middle') => {
      parts.push(`<text x="${n(at.x)}" y="${n(at.y)}" font-family="system-ui, sans-serif" font-size="${n(size)}"${bold ? ' font-weight="600"' : ''} text-anchor="${side}" dominant-baseline="central" fill="${ink.colour}" opacity="${n(ink.alpha ?? 1)}"${behind ? ` stroke="${behind}" stroke-width="4" stroke-linejoin="round" paint-order="stroke"` : ''}>${escaped(text)}</text>`)
    },
  }
}

/** Drawing is a picture that any pen can draw, on a ground of one colour. */
export interface Drawing { width: number; height: number; ground: string; draw: (pen: Pen) => void }

export function svg({ width, height, ground, draw }: Drawing): string {
  const parts: string[] = []
  draw(svgPen(parts))
  return `<svg xmlns="http://www.w3.org/2000/svg" width="${n(width)}" height="${n(height)}" viewBox="0 0 ${n(width)} ${n(height)}"><rect width="100%" height="100%" fill="${ground}"/>${parts.join('')}</svg>`
}

/** put draws on a canvas, as finely as the screen is. */
export function put({ width, height, ground, draw }: Drawing, on: HTMLCanvasElement) {
  const g = on.getContext('2d')
  if (!g) return
  const sharp = devicePixelRatio || 1
  on.width = width * sharp
  on.height = height * sharp
  g.setTransform(sharp, 0, 0, sharp, 0, 0)
  g.fillStyle = ground
  g.fillRect(0, 0, width, height)
  draw(canvasPen(g))
}

/** cut shortens a text to so many letters. */
export const cut = (text: string, most: number) => (text.length > most ? text.slice(0, Math.max(1, Math.floor(most) - 1)) + '…' : text)
