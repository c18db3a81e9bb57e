import { cut, type Drawing, type Pen, type Point } from '../pen'
import type { Colours } from '../theme'

/** Mark is a place on an axis, in pixels, and what is written there. */
export interface Mark { at: number; text: string }

/** Traced is a line of a chart: its parts between gaps, and what the legend says of it. */
export interface Traced { text: string; colour: string; dash: number[]; parts: Point[][] }

/** Frame is a chart as it stands on the page, in pixels from the corner of its axes. */
export interface Frame { title: string; when: string; left: number; width: number; height: number; x: Mark[]; y: Mark[]; lines: Traced[] }

const [top, below, row, edge] = [58, 34, 20, 20] // half of a time stands beside the last mark
const widestTitle = 640 // a narrow chart grows up to this for its title
const letter = 7 // how wide one is, about

/** drawChart puts together what stands on the page around a chart: title, axes, lines, and a legend with a row for each line. */
export function drawChart(f: Frame, c: Pick<Colours, 'text' | 'quiet' | 'surface'>): Drawing {
  const width = Math.max(f.left + f.width + edge, Math.min(widestTitle, 2 * edge + letter * (f.title.length + 2)))
  const on = (p: Point): Point => ({ x: p.x + f.left, y: p.y + top })
  const draw = (pen: Pen) => {
    pen.text({ x: edge, y: 18 }, cut(f.title, (width - 2 * edge) / letter), 13, true, { colour: c.text }, undefined, 'start')
    pen.text({ x: edge, y: 36 }, f.when, 12, false, { colour: c.quiet }, undefined, 'start')
    const grid = { colour: c.quiet, width: 1, alpha: 0.3 }
    for (const { at, text } of f.x) {
      pen.line([on({ x: at, y: 0 }), on({ x: at, y: f.height })], grid)
      pen.text(on({ x: at, y: f.height + 14 }), text, 12, false, { colour: c.quiet })
    }
    for (const { at, text } of f.y) {
      pen.line([on({ x: 0, y: at }), on({ x: f.width, y: at })], grid)
      pen.text(on({ x: -8, y: at }), text, 12, false, { colour: c.quiet }, undefined, 'end')
    }
    f.lines.forEach((l, i) => {
      const ink = { colour: l.colour, width: 2, dash: l.dash }
      for (const part of l.parts) {
        if (part.length > 1) pen.line(part.map(on), ink)
        else pen.circle(on(part[0]!), 2.5, l.colour, { colour: l.colour })
      }
      const y = top + f.height + below + (i + 0.5) * row
      pen.line([{ x: edge, y }, { x: edge + 26, y }], ink)
      pen.text({ x: edge + 34, y }, cut(l.text, (width - 34 - 2 * edge) / letter), 13, false, { colour: c.text }, undefined, 'start')
    })
  }
  return { width, height: top + f.height + below + f.lines.length * row + edge / 2, ground: c.surface, draw }
}
