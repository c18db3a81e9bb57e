import { useSignalEffect } from '@preact/signals'
import { useEffect } from 'preact/hooks'
import { locked } from './feed'
import { Cursor, HistoryStart, Then } from './cursor'
import { volume, whole } from './format'
import { Live, OutageBanner } from './live'
import { Banners } from './members'
import { Menu, Tabs } from './menu'
import { ChangesPage } from './pages/changes'
import { Explain } from './pages/explain'
import { MapPage } from './pages/map'
import { Overview } from './pages/overview'
import { ServicePage } from './pages/service'
import { Services } from './pages/services'
import { Settings } from './pages/settings'
import { FederationPage } from './pages/federation'
import { Query } from './pages/query'
import { InspectionPage } from './pages/workloads'
import { Findings, Proxies } from './pages/standing'
import { Events, TracePage, Traces } from './pages/requests'
import { Tap } from './pages/tap'
import { RoutePage } from './pages/route'
import { Routes } from './pages/routes'
import { TrustPage } from './pages/trust'
import { WhatIf } from './pages/whatif'
import { Empty, Link } from './parts'
import { KeysDialog, SearchButton, SearchDialog } from './search'
import { route } from './route'
import { places } from './places'
import { sh } from './shell'
import { language, t } from './text'
import { theme } from './theme'

const kinds: Record<string, string> = { httproute: 'HTTPRoute', grpcroute: 'GRPCRoute', tlsroute: 'TLSRoute', tcproute: 'TCPRoute', virtualservice: 'VirtualService' }

/** titleOf names an object. In the URL of a route, the name can be KIND:NAME. */
function titleOf(namespace: string, name: string): string {
  const [kind = '', rest] = name.split(':')
  return rest ? `${Object.hasOwn(kinds, kind) ? kinds[kind] : kind.split('.')[0]} ${namespace}/${rest}` : `${namespace}/${name}`
}

export function App() {
  const { page, namespace, name, query: { at } } = route.value
  const title = page && places[page].parts === 2 ? titleOf(namespace, name) : page ? t(page) : 'Isthmus'
  useSignalEffect(() => {
    document.documentElement.lang = language.value
    document.documentElement.dataset['theme'] = theme.value
  })
  useEffect(() => { document.title = title + ' · Isthmus' }, [title])
  if (locked.value) return <main id="content" class="locked"><h1>Isthmus</h1><Empty text={t('locked')} command={sh`isthmus dashboard`} /><Empty text={t('lockedDo')} command={sh`isthmus demo dashboard`} /></main>
  return (
    <>
      <a class="skip" href="#content">{t('skip')}</a>
      <header>
        <Link to={{ page: 'overview' }} class="brand"><img src="/assets/icon.svg" alt="" width="24" height="24" /> Isthmus</Link>
        <SearchButton />
        <Standing />
      </header>
      <Menu />
      <SearchDialog />
      <KeysDialog />
      <main id="content" tabIndex={-1}>
        <OutageBanner />
        <Banners />
        <div class="heading"><h1>{title}</h1><Tabs /></div>
        <Then />
        <Page key={[page, namespace, name, at].join('/')} />
      </main>
    </>
  )
}

/** Standing says whose view this is, and what comes from other clusters to show it. */
function Standing() {
  const l = language.value
  return <Live page="status" quiet>{(s) => (
    <>
      {s.past && <Cursor past={s.past} />}
      <span class="standing" title={s.asked > 0 ? `${t('observing', { clusters: whole(s.asked, l), seconds: String(s.periodSeconds) })}: ${volume(s.bytesPerSecond, l)}` : undefined}>
        {t('reached', { cluster: s.cluster })}<span class="quiet"> {s.federation}</span>
      </span>
    </>
  )}</Live>
}

function Page() {
  const { page, namespace, name } = route.value
  switch (page) {
    case 'overview': return <Overview />
    case 'services': return <Live page="services">{(d) => <Services data={d} />}</Live>
    case 'service': return <Live page="service" path={`/${namespace}/${name}`}>{(d) => <ServicePage data={d} />}</Live>
    case 'map': return <MapPage />
    case 'query': return <Query />
    case 'federation': return <Live page="federation">{(d) => <FederationPage data={d} />}</Live>
    case 'trust': return <Live page="trust">{(d) => <TrustPage data={d} />}</Live>
    case 'routes': return <Live page="routes">{(d) => <Routes data={d} />}</Live>
    case 'route': return <Live page="route" path={`/${namespace}/${name}`}>{(d) => <RoutePage data={d} />}</Live>
    case 'explain': return <Explain />
    case 'whatif': return <WhatIf />
    case 'events': return <><HistoryStart /><Live page="events">{(d) => <Events data={d} />}</Live></>
    case 'tap': return <Tap />
    case 'traces': return <Live page="traces">{(d) => <Traces data={d} />}</Live>
    case 'trace': return <Live page="trace" path={'/' + namespace}>{(d) => <TracePage data={d} id={namespace} />}</Live>
    case 'findings': return <Live page="findings">{(d) => <Findings data={d} />}</Live>
    case 'access': case 'workloads': case 'workload': case 'gateways': case 'object': return <InspectionPage />
    case 'proxies': return <Live page="proxies">{(d) => <Proxies data={d} />}</Live>
    case 'changes': return <ChangesPage />
    case 'settings': return <Settings />
  }
  return <p>{t('noSuchPage')} <Link to={{ page: 'services' }}>{t('back')}</Link></p>
}
