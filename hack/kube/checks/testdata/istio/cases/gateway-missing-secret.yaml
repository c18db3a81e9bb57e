about: A Secret that does not exist.
calls:
- plain https://lost.example.com/ via=ingress.istio-system
---
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: gateway-missing-secret, namespace: shop}
spec:
  selector: {istio: ingressgateway}
  servers:
  - port: {number: 443, name: https, protocol: HTTPS}
    hosts: [lost.example.com]
    tls: {mode: SIMPLE, credentialName: none}
