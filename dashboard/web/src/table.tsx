import { useSignal } from '@preact/signals'
import type { ComponentChildren } from 'preact'
import { useEffect, useMemo, useRef } from 'preact/hooks'
import { save } from './parts'
import { choose, route } from './route'
import { csv, matching, sorted, visible, type Column } from './rows'
import { language, t } from './text'

export interface Shown<T> extends Column<T> {
  cell?: (row: T) => ComponentChildren
  number?: boolean
  /** Left out where the screen is narrow. */
  minor?: boolean
  /** Left out of a CSV file. */
  picture?: boolean
}

interface Props<T> {
  name: string
  rows: T[]
  columns: Shown<T>[]
  id: (row: T) => string
  /** What the filter looks at; without it there is none. */
  text?: (row: T) => string
  /** It can be saved, though it has no filter. */
  saves?: boolean
  order?: string
  /** Where the address has its order, of a table that has no filter. */
  own?: string
  empty: ComponentChildren
  /** Further controls beside the filter. */
  tools?: ComponentChildren
}

const height = 41 // of a row, in pixels, as style.css has it
const many = 150 // rows from which on only those on the screen are in the page

/** Table shows rows. Filter and order are in the address. */
export function Table<T extends object>({ name, rows, columns, id, text, saves = !!text, order = '', own = text && 'sort', empty, tools }: Props<T>) {
  const { q = '' } = route.value.query
  const sort = (own && route.value.query[own]) || order
  // Ten thousand rows are put in order when they are others, not with each letter of a filter.
  const ranked = useMemo(() => sorted(rows, columns, sort), [rows, sort, language.value])
  const texts = useMemo(() => new WeakMap<T, string>(), [language.value])
  const words = (r: T) => {
    const said = texts.get(r) ?? text!(r).toLowerCase()
    texts.set(r, said)
    return said
  }
  const list = useMemo(() => (text ? matching(ranked, words, q) : ranked), [ranked, q])
  const at = useSignal<[number, number]>([0, many])
  const body = useRef<HTMLTableSectionElement>(null)
  useEffect(() => {
    const look = () => {
      if (body.current) at.value = visible(list.length, height, Math.max(0, -body.current.getBoundingClientRect().top), innerHeight)
    }
    look()
    addEventListener('scroll', look, { passive: true })
    addEventListener('resize', look)
    return () => { removeEventListener('scroll', look); removeEventListener('resize', look) }
  }, [list.length])
  if (rows.length === 0) return <>{tools}{empty}</>
  const [first, last] = list.length > many ? at.value : [0, list.length]
  const turn = (key: string) => choose({ [own!]: sort === '-' + key ? key : '-' + key })
  return (
    <section class="table">
      {saves && (
        <div class="tools">
          {text && <input type="search" id="filter" aria-label={t('filter')} placeholder={t('filterHint')} value={q} onInput={(e) => choose({ q: e.currentTarget.value })} />}
          <span class="count">{list.length === rows.length ? rows.length : `${list.length} / ${rows.length}`}</span>
          {tools}
          <span class="save">{t('download')} <button type="button" onClick={() => save(name + '.csv', 'text/csv', csv(list, columns.filter((c) => !c.picture)))}>CSV</button> <button type="button" onClick={() => save(name + '.json', 'application/json', JSON.stringify(list, null, 1))}>JSON</button></span>
        </div>
      )}
      {list.length === 0 ? <div class="empty"><p>{t('noneMatch')}</p><button type="button" onClick={() => choose({ q: '' })}>{t('unfiltered')}</button></div> : (
        <div class="scroll" tabIndex={0} role="region" aria-label={name}>
          <table aria-rowcount={list.length + 1}>
            <thead>
              <tr>{columns.map((c) => (
                <th key={c.key} class={kind(c)} aria-sort={sort === c.key ? 'ascending' : sort === '-' + c.key ? 'descending' : undefined}>
                  {own ? <button type="button" onClick={() => turn(c.key)}>{c.title}</button> : c.title}
                </th>
              ))}</tr>
            </thead>
            <tbody ref={body}>
              {first > 0 && <tr aria-hidden="true"><td colSpan={columns.length} height={first * height} class="gap" /></tr>}
              {list.slice(first, last).map((r, i) => (
                <tr key={id(r)} aria-rowindex={first + i + 2}>{columns.map((c) => <td key={c.key} class={kind(c)}>{c.cell ? c.cell(r) : c.value(r)}</td>)}</tr>
              ))}
              {last < list.length && <tr aria-hidden="true"><td colSpan={columns.length} height={(list.length - last) * height} class="gap" /></tr>}
            </tbody>
          </table>
        </div>
      )}
    </section>
  )
}

const kind = <T,>(c: Shown<T>) => (c.number ? 'number ' : '') + (c.minor ? 'minor' : '')
