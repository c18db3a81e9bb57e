about: A route leads to an alias that declares its port.
calls:
- client http://reviews/
---
apiVersion: v1
kind: Service
metadata: {name: alias, namespace: shop}
spec: {type: ExternalName, externalName: web.shop.svc.cluster.local, ports: [{name: http, port: 80}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: service-alias-with-port, namespace: shop}
spec: {hosts: [reviews], http: [{route: [{destination: {host: alias, port: {number: 80}}}]}]}
