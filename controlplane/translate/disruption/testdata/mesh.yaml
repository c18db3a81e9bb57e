# The mesh that every example is applied to. web declares HTTP, db declares TCP, and misc declares no protocol.
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{name: http, port: 8080}, {name: grpc, port: 9090}]}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {selector: {app: db}, ports: [{name: tcp, port: 5432}, {name: http, port: 9187}]}
---
apiVersion: v1
kind: Service
metadata: {name: misc}
spec: {selector: {app: misc}, ports: [{port: 7000}]}
---
apiVersion: networking.istio.io/v1
kind: WorkloadEntry
metadata: {name: web, annotations: {isthmus.dev/proxy: sidecar}}
spec: {address: 10.0.0.1, labels: {app: web, version: v1}}
---
apiVersion: networking.istio.io/v1
kind: WorkloadEntry
metadata: {name: db, annotations: {isthmus.dev/proxy: sidecar}}
spec: {address: 10.0.0.2, labels: {app: db, version: v1}}
---
apiVersion: networking.istio.io/v1
kind: WorkloadEntry
metadata: {name: misc, annotations: {isthmus.dev/proxy: sidecar}}
spec: {address: 10.0.0.3, labels: {app: misc, version: v1}}
---
apiVersion: networking.istio.io/v1
kind: WorkloadEntry
metadata: {name: ingress, namespace: isthmus-system, annotations: {isthmus.dev/proxy: ingress}}
spec: {address: 10.0.0.4, labels: {istio: ingressgateway}}
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: public}
spec:
  selector: {istio: ingressgateway}
  servers:
  - {port: {number: 80, name: http, protocol: HTTP}, hosts: ["*.example.com"]}
  - {port: {number: 443, name: https, protocol: HTTPS}, hosts: [chat.example.com, api.example.com], tls: {mode: SIMPLE, credentialName: cert}}
  - {port: {number: 443, name: tls, protocol: TLS}, hosts: ["*.tls.example.com"], tls: {mode: PASSTHROUGH}}
  - {port: {number: 5432, name: tcp, protocol: TCP}, hosts: ["*"]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: public}
spec:
  hosts: [chat.example.com, db.tls.example.com]
  gateways: [public]
  http: [{route: [{destination: {host: web, port: {number: 8080}}}]}]
  tls: [{match: [{sniHosts: [db.tls.example.com]}], route: [{destination: {host: db, port: {number: 5432}}}]}]
  tcp: [{match: [{port: 5432}], route: [{destination: {host: db, port: {number: 5432}}}]}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: db}
spec: {host: db, subsets: [{name: v1, labels: {version: v1}}, {name: v2, labels: {version: v2}}]}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: web}
spec: {host: web, subsets: [{name: v1, labels: {version: v1}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: delegate}
spec:
  http: [{route: [{destination: {host: web}}], fault: {abort: {httpStatus: 500}}}]
---
apiVersion: isthmus.dev/v1alpha1
kind: MeshSettings
metadata: {name: default, namespace: isthmus-system}
spec:
  extensionProviders: [{name: authz, envoyExtAuthzGrpc: {service: web.shop.svc.cluster.local, port: 9090}}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: api}
spec:
  gatewayClassName: isthmus
  allowedListeners: {namespaces: {from: Same}}
  listeners:
  - {name: http, port: 8081, protocol: HTTP, allowedRoutes: {namespaces: {from: All}}}
  - {name: tls, port: 8443, protocol: TLS, tls: {mode: Passthrough}}
  - {name: tcp, port: 8444, protocol: TCP}
---
{apiVersion: telemetry.istio.io/v1, kind: Telemetry, metadata: {name: tracer, namespace: isthmus-system}, spec: {tracing: [{}]}}
