import { useState } from 'preact/hooks'
import type { Chart, Charts } from '../data'
import { moment, precise } from '../format'
import { Table, type Shown } from '../table'
import { language, t } from '../text'
import { moments, type Moment } from './series'

/** Numbers are those of charts, to read and to save. The table is made when somebody opens it. */
export function Numbers({ data, name, title }: { data: Charts; name: string; title: (c: Chart) => string }) {
  const [open, show] = useState(false)
  const l = language.value
  const table = () => {
    const { rows, columns } = moments(data, title)
    const shown: Shown<Moment>[] = [
      { key: 'at', title: t('time'), value: (r) => r.at, cell: (r) => moment(r.at, l) },
      ...columns.map((c): Shown<Moment> => ({ key: c, title: c, number: true, value: (r) => r[c] ?? null, cell: (r) => precise(r[c] as number | null, l) })),
    ]
    return <Table name={name} rows={rows} columns={shown} id={(r) => r.at} order="-at" saves empty={<p class="quiet">{t('noValues')}</p>} />
  }
  return <details onToggle={(e) => show(e.currentTarget.open)}><summary>{t('numbers')}</summary>{open && table()}</details>
}
