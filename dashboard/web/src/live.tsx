import type { ComponentChildren } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { Pages } from './data'
import { follow, outage, type Feed } from './feed'
import { moment } from './format'
import { Command, Empty, Link } from './parts'
import { sh } from './shell'
import { language, t } from './text'

interface LiveProps<P extends keyof Pages> {
  page: P
  path?: string
  quiet?: boolean
  children: (data: Pages[P]) => ComponentChildren
}

/** useFeed follows a page while the component is mounted. */
export function useFeed<P extends keyof Pages>(page: P, path = ''): Feed<Pages[P]> {
  const [[feed, stop]] = useState(() => follow(page, path))
  useEffect(() => stop, [])
  return feed.value
}

/** disconnected reports whether the banner already explains every failure to read data. */
export const disconnected = (): boolean => outage.value !== null && outage.value.of !== 'page'

/** Live shows a page's data, and dims it while it is out of date. */
export function Live<P extends keyof Pages>({ page, path = '', quiet = false, children }: LiveProps<P>) {
  const now = useFeed(page, path)
  if (quiet) return now.data && <>{children(now.data)}</>
  if (!now.data) {
    if (disconnected()) return <Empty text={t('noData')} />
    if (page === 'service' && now.failure?.code === 'notfound') { // a problem can name another cluster's unexported service
      return <div class="empty"><p>{t('noSuchService')}</p><Link to={{ page: 'map', query: { service: path.slice(1) } }}>{t('callsOnMap')}</Link></div>
    }
    if (now.failure?.code === 'no_past') return <Empty text={t('noPast')} />
    if (now.failure) return <Empty text={now.failure.message} hint={now.failure.hint} />
    return <p class="quiet" role="status">{t('connecting')}</p>
  }
  return <div class={now.failure || now.gone ? 'old' : ''}>{children(now.data)}</div>
}

/** OutageBanner is the one place that says why the page is out of date. */
export function OutageBanner() {
  if (!outage.value) return null
  const { of, since, message } = outage.value
  return (
    <div class="banner outage" role="alert">
      <b>{t(({ server: 'lostDashboard', controlPlane: 'lostControlPlane', page: 'lostPage' } as const)[of])}</b> {t('notUpdated', { time: moment(since, language.value) })}
      {of === 'page' ? <span class="quiet"> {message}</span> : <Command text={of === 'server' ? sh`isthmus dashboard` : sh`isthmus check`} label="" />}
    </div>
  )
}
