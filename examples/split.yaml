# Sends 90% of the requests for reviews to the cluster west, and 10% to north. Each falls back on the other.
# Apply it in the client's cluster.
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: reviews, namespace: shop}
spec:
  host: reviews.shop.svc.clusterset.local
  subsets:
  - {name: west, labels: {topology.istio.io/cluster: west}}
  - {name: north, labels: {topology.istio.io/cluster: north}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: reviews, namespace: shop}
spec:
  hosts: [reviews.shop.svc.clusterset.local]
  http:
  - route:
    - {destination: {host: reviews.shop.svc.clusterset.local, subset: west}, weight: 90}
    - {destination: {host: reviews.shop.svc.clusterset.local, subset: north}, weight: 10}
