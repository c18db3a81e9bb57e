about: A wildcard over Services yields to an exact host.
calls:
- client http://web/
- client http://reviews/
- guest http://reviews.shop/
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: a-wildcard, namespace: shop}
spec: {hosts: ['*.shop.svc.cluster.local'], http: [{directResponse: {status: 418}}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: b-exact, namespace: shop}
spec: {hosts: [web], http: [{route: [{destination: {host: web}}]}]}
