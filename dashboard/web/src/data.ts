// The server's JSON. `make gen` writes view.gen.ts from the Go types. null is unknown.
import type { InspectionPages } from './inspection'
import type * as view from './view.gen'

export type * from './view.gen'
// Go's names that would hide those of the browser or of a component, and those that Go does not export.
export type {
  Event as Happened, Link as PartnerLink, Map as Roads, ProblemReport as Problems, Route as RouteData, Shift as Shifted,
  certificate as Certificate, dependency as Dependency, failureCause as Cause, failureCount as FailureCount,
  ingressGateway as GatewayTraffic,
} from './view.gen'

/** Pages are what can be asked for, by its path. */
export interface Pages extends InspectionPages {
  status: view.Standing
  problems: view.ProblemReport
  ingress: view.Ingress
  services: view.Services
  service: view.Detail
  shares: view.Shares
  map: view.Map
  graph: view.Graph
  members: view.Members
  target: string[]
  matrix: view.Matrix
  findings: view.Findings
  proxies: view.Proxies
  trust: view.Trust
  explain: view.Explanation
  whatif: view.Forecast
  losses: view.Losses
  events: view.Events
  traces: view.Traces
  trace: view.Path
  charts: view.Charts
  query: view.Charts
  metrics: view.Metrics
  search: view.Hits
  federation: view.Federation
  changes: view.Changes
  routes: view.Routes
  route: view.Route
  draft: view.Draft
}
