# The objects of cluster east in TestRewritesUnderstandTheTranslator: one of each shape that a rewrite looks for.
# A split by cluster.
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: reviews, namespace: shop}
spec:
  host: reviews.shop.svc.clusterset.local
  subsets:
  - {name: east, labels: {topology.istio.io/cluster: east}}
  - {name: west, labels: {topology.istio.io/cluster: west}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: reviews, namespace: shop}
spec:
  hosts: [reviews.shop.svc.clusterset.local]
  http:
  - route:
    - {destination: {host: reviews.shop.svc.clusterset.local, subset: east}, weight: 50}
    - {destination: {host: reviews.shop.svc.clusterset.local, subset: west}, weight: 50}
---
# A port that declares no protocol, and a TCP port, of a pod with a sidecar and of a machine without one.
apiVersion: v1
kind: Service
metadata: {name: ledger, namespace: shop}
spec:
  selector: {app: ledger}
  ports: [{name: other, port: 9000}, {name: tcp, port: 9001}]
---
apiVersion: networking.istio.io/v1
kind: WorkloadEntry
metadata: {name: ledger-bare, namespace: shop}
spec: {address: 192.0.2.4, labels: {app: ledger}}
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: db, namespace: shop}
spec: {hosts: [db.example], resolution: DNS, ports: [{name: tcp, number: 5432, protocol: TCP}]}
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: wild, namespace: shop}
spec:
  hosts: ["*.wild.example"]
  ports: [{name: http, number: 80, protocol: HTTP}, {name: tls, number: 443, protocol: TLS}]
---
# An inbound listener that passes other ports through.
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: client, namespace: shop}
spec: {selector: {matchLabels: {app: client}}, mtls: {mode: PERMISSIVE}}
