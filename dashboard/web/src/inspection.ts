import type { Finding } from './view.gen'
import type { ClusterChanges } from './servicechanges'

// The data of the pages about access, workloads and gateways, as api/rpc/adminrpc/inspect.proto defines it.

export interface ObjectLink { kind: string; namespace: string; name: string; action: string; dryRun: boolean; findings: number }

export interface AccessClient {
  kind: 'workload' | 'gateway' | 'edge' | 'linked' | 'plaintext' | 'other'
  principal: string
  cluster: string
  namespace: string
  served: number
  denied: number
  servedIn: string[]
  verdict: '' | 'allowed' | 'denied' | 'conditional'
  decidedBy: ObjectLink | null
  suggestedPorts: number[]
}

export interface AccessNote { code: string; subject: string; text: string; gap: boolean }

export interface Access {
  cluster: string
  from: string
  until: string
  ports: { port: number; mode: string }[]
  policies: ObjectLink[]
  clients: AccessClient[]
  notes: AccessNote[]
  policyYaml: string
}

export interface WorkloadSummary {
  namespace: string
  name: string
  workload: string
  kind: string
  proxy: string
  connected: boolean
  ready: boolean
  serviceAccount: string
  address: string
  zone: string
  services: string[]
  findings: number
}

export interface GatewayServer { port: number; tls: string; hosts: string[] }

export interface GatewaySummary { object: ObjectLink; servers: GatewayServer[]; routes: ObjectLink[]; proxies: ObjectLink[] }

export interface Described {
  object: ObjectLink
  yaml: string
  findings: Finding[]
  workload: WorkloadSummary | null
  gateway: GatewaySummary | null
  policies: ObjectLink[]
  gateways: ObjectLink[]
}

export interface InspectionPages {
  access: Access
  workloads: { items: WorkloadSummary[] }
  workload: Described
  gateways: { items: GatewaySummary[] }
  object: Described
  servicechanges: { clusters: ClusterChanges[] }
}
