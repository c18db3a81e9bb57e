about: A private rule's subsets are missing elsewhere.
calls:
- client http://reviews/
- guest http://reviews.shop/
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: rule-export, namespace: shop}
spec: {host: reviews, exportTo: [.], subsets: [{name: v1, labels: {version: v1}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: rule-export, namespace: shop}
spec: {hosts: [reviews], http: [{route: [{destination: {host: reviews, subset: v1}}]}]}
