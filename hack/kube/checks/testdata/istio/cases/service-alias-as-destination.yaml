about: A route leads to an alias.
calls:
- client http://reviews/ differs=route-details
---
apiVersion: v1
kind: Service
metadata: {name: alias, namespace: shop}
spec: {type: ExternalName, externalName: web.shop.svc.cluster.local}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: service-alias-as-destination, namespace: shop}
spec: {hosts: [reviews], http: [{route: [{destination: {host: alias, port: {number: 80}}}]}]}
