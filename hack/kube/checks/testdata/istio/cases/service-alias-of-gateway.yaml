about: An alias of a gateway is routed past the gateway.
calls:
- client http://function.shop/
- client http://function.shop.svc.cluster.local/
---
apiVersion: v1
kind: Service
metadata: {name: function, namespace: shop}
spec:
  type: ExternalName
  externalName: ingress.istio-system.svc.cluster.local
  ports: [{name: http, port: 80}]
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: service-alias-of-gateway, namespace: shop}
spec:
  hosts: [function.shop, function.shop.svc, function.shop.svc.cluster.local]
  http: [{route: [{destination: {host: web, port: {number: 80}}}]}]
