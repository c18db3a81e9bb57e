about: A VirtualService names an alias.
calls:
- client http://alias/
- client http://web/
---
apiVersion: v1
kind: Service
metadata: {name: alias, namespace: shop}
spec: {type: ExternalName, externalName: web.shop.svc.cluster.local, ports: [{name: http, port: 80}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: service-alias-as-host, namespace: shop}
spec:
  hosts: [alias]
  http: [{route: [{destination: {host: guest.other.svc.cluster.local, port: {number: 80}}}]}]
