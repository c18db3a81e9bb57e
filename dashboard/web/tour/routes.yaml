# Two routes with weights for the subsets of the canary, and one at the ingress gateway.
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: reviews, namespace: shop}
spec:
  hosts: [reviews.shop.svc.clusterset.local]
  http:
  - name: checkout
    match: [{uri: {prefix: /checkout}, headers: {x-team: {exact: blue}}}]
    route:
    - {destination: {host: reviews.shop.svc.clusterset.local, subset: west}, weight: 100}
    - {destination: {host: reviews.shop.svc.clusterset.local, subset: north}, weight: 0}
  - name: rest
    route:
    - {destination: {host: reviews.shop.svc.clusterset.local, subset: west}, weight: 90}
    - {destination: {host: reviews.shop.svc.clusterset.local, subset: north}, weight: 10}
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: visitors, namespace: shop}
spec:
  selector: {istio: ingressgateway}
  servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: [visitors.example.com]}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: visitors, namespace: shop}
spec:
  hosts: [visitors.example.com]
  gateways: [visitors]
  http:
  - route:
    - {destination: {host: reviews.shop.svc.clusterset.local, subset: west}, weight: 90}
    - {destination: {host: reviews.shop.svc.clusterset.local, subset: north}, weight: 10}
---
# A canary that misses the short name.
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata: {name: front, namespace: shop}
---
apiVersion: v1
kind: Service
metadata: {name: front, namespace: shop}
spec: {selector: {app: storefront}, ports: [{name: http, port: 8080}]}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: front, namespace: shop}
spec:
  host: front.shop.svc.clusterset.local
  subsets: [{name: v1, labels: {version: v1}}, {name: v2, labels: {version: v2}}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: front, namespace: shop}
spec:
  hosts: [front.shop.svc.clusterset.local]
  http: [{route: [{destination: {host: front.shop.svc.clusterset.local, subset: v1}}]}]
