about: A wildcard over another namespace's Services.
calls:
- client http://web/ differs=routes-between-namespaces
- guest http://web.shop/
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-foreign-wildcard, namespace: other}
spec: {hosts: ['*.shop.svc.cluster.local'], http: [{directResponse: {status: 418}}]}
