about: A subset without pods.
calls:
- client http://web/
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: rule-empty-subset, namespace: shop}
spec: {host: web, subsets: [{name: next, labels: {version: v9}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: rule-empty-subset, namespace: shop}
spec: {hosts: [web], http: [{route: [{destination: {host: web, subset: next}}]}]}
