import type { Happened, Pages, Path, Span, Trace } from '../data'
import { milliseconds, moment, whole } from '../format'
import { Command, Empty, Flags, Link } from '../parts'
import { sh } from '../shell'
import { stateEntered } from '../states'
import { Table, type Shown } from '../table'
import { known, language, t } from '../text'

/** eventReason is an event's reason in words. One that this page does not know stays as it is. */
export function eventReason({ reason, gatewayUp }: Happened): string {
  return known(stateEntered(reason, gatewayUp)) || known('event' + reason).replace(/^event/, '')
}

export function Events({ data }: { data: Pages['events'] }) {
  const l = language.value
  const columns: Shown<Happened>[] = [
    { key: 'last', title: t('time'), value: (e) => e.last, cell: (e) => moment(e.last, l) },
    { key: 'reason', title: t('reason'), value: eventReason, cell: (e) => <span class={e.warning ? 'level warning' : ''} title={e.reason}>{eventReason(e)}</span> },
    { key: 'object', title: t('object'), value: (e) => e.object, cell: (e) => <code>{e.object}</code> },
    { key: 'cluster', title: t('cluster'), minor: true, value: (e) => e.cluster },
    { key: 'message', title: t('says'), minor: true, value: (e) => e.message },
    { key: 'count', title: t('occurrence'), number: true, minor: true, value: (e) => e.count, cell: (e) => whole(e.count, l) },
  ]
  return (
    <>
      <Table name="events" rows={data.items} columns={columns} id={(e) => String(e.id)} order="-last"
        text={(e) => [e.reason, eventReason(e), e.object, e.cluster, e.message, e.warning ? t('warning') : ''].join(' ')} empty={<Empty text={t('noEvents')} />} />
      <Command text={sh`isthmus events`} />
    </>
  )
}

export function Traces({ data }: { data: Pages['traces'] }) {
  const l = language.value
  const columns: Shown<Trace>[] = [
    { key: 'began', title: t('began'), value: (r) => r.began, cell: (r) => <Link to={{ page: 'trace', namespace: r.id }}>{moment(r.began, l)}</Link> },
    { key: 'request', title: t('request'), value: (r) => r.request },
    { key: 'path', title: t('path'), value: (r) => r.path, cell: (r) => <span class="long">{r.path}</span> },
    { key: 'took', title: t('took'), number: true, value: (r) => r.tookMs, cell: (r) => milliseconds(r.tookMs, l) },
    { key: 'from', title: t('caller'), minor: true, value: (r) => r.from },
    { key: 'errors', title: t('errors'), number: true, value: (r) => r.failed, cell: (r) => <span class={r.failed ? 'bad' : ''}>{whole(r.failed, l)}</span> },
    { key: 'where', title: t('where'), minor: true, value: (r) => r.clusters.join(', ') },
    { key: 'id', title: t('traceId'), minor: true, value: (r) => r.id, cell: (r) => <code title={r.id}>{r.id.slice(0, 8)}…</code> },
  ]
  const empty = data.telemetry
    ? <Empty text={t('noTracer')} command={sh`isthmus apply -f - <<< ${data.telemetry}`} />
    : <Empty text={t(data.off ? 'tracingOff' : 'noTraces')} />
  return (
    <>
      <Table name="traces" rows={data.items} columns={columns} id={(r) => r.id} order="-began"
        text={(r) => [r.id, r.request, r.path, r.from, ...r.clusters].join(' ')} empty={empty} />
      <Command text={sh`isthmus trace list`} />
    </>
  )
}

/** TracePage shows a request as a bar for each proxy that saw it, below the one that led to it. */
export function TracePage({ data, id }: { data: Path; id: string }) {
  const l = language.value
  const all = Math.max(...data.spans.map((s) => s.afterMs + s.tookMs), 0.001)
  const columns: Shown<Span>[] = [
    { key: 'proxy', title: t('proxy'), value: (s) => s.proxy, cell: (s) => <span class="branch" style={{ paddingInlineStart: s.depth * 18 + 'px' }}>{s.proxy}</span> },
    { key: 'request', title: t('request'), minor: true, value: (s) => `${s.name} ${s.attributes?.['url.path'] ?? ''}`.trim() },
    { key: 'tried', title: t('tried'), minor: true, value: (s) => s.attributes?.['isthmus.tried'] ?? null },
    { key: 'status', title: t('status'), value: (s) => s.attributes?.['http.response.status_code'] ?? null, cell: (s) => <span class={s.failed ? 'bad' : ''}>{s.attributes?.['http.response.status_code']}<Flags of={s.attributes?.['isthmus.response_flags']} /></span> },
    { key: 'took', title: t('took'), number: true, value: (s) => s.tookMs, cell: (s) => milliseconds(s.tookMs, l) },
    { key: 'when', title: t('after'), value: (s) => s.afterMs, cell: (s) => (
      <span class="span" title={milliseconds(s.afterMs, l)}><i class={s.failed ? 'failed' : ''} style={{ marginInlineStart: (100 * s.afterMs) / all + '%', width: Math.max(0.5, (100 * s.tookMs) / all) + '%' }} /></span>
    ) },
  ]
  return (
    <>
      <p class="facts"><Link to={{ page: 'traces' }}>← {t('allTraces')}</Link> <code>{id}</code></p>
      <Table name="spans" rows={data.spans} columns={columns} id={(s) => s.id} empty={null} />
      {data.hidden > 0 && <p class="quiet">{t('hidden', { n: String(data.hidden) })}</p>}
      {data.missing.length > 0 && <p class="quiet">{t('missing', { clusters: data.missing.join(', ') })}</p>}
      <Command text={sh`isthmus trace get ${id}`} />
    </>
  )
}
