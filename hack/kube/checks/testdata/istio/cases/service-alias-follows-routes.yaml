about: The target's routes apply to an alias.
calls:
- client http://alias/
---
apiVersion: v1
kind: Service
metadata: {name: alias, namespace: shop}
spec: {type: ExternalName, externalName: web.shop.svc.cluster.local}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: service-alias-follows-routes, namespace: shop}
spec: {hosts: [web], http: [{rewrite: {uri: /new}, route: [{destination: {host: web}}]}]}
