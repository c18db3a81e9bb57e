about: A client's wildcard rule against the owner's exact one.
calls:
- guest http://web.shop/
- guest http://reviews.shop/
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: rule-client-wildcard, namespace: other}
spec:
  host: '*.shop.svc.cluster.local'
  trafficPolicy: {tls: {mode: DISABLE}}
  # Without these, a combination with a route to a subset differs as rule-wildcard-keeps-subsets does.
  subsets: [{name: v1, labels: {version: v1}}, {name: v2, labels: {version: v2}}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: rule-client-wildcard, namespace: shop}
spec: {host: web, trafficPolicy: {tls: {mode: ISTIO_MUTUAL}}}
