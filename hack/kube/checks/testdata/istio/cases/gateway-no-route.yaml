about: A gateway without routes.
calls:
- plain http://a.example.com/ via=ingress.istio-system
- plain https://a.example.com/ via=ingress.istio-system
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: plain-http, namespace: shop}
spec:
  selector: {istio: ingressgateway}
  servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: ['*.example.com']}]
