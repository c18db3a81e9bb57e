about: Two entries list the ports of one host.
meshConfig: {outboundTrafficPolicy: {mode: REGISTRY_ONLY}}
calls:
- client http://split.example.com/
- client https://split.example.com/
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: split-http, namespace: shop}
spec: {hosts: [split.example.com], resolution: DNS, ports: [{number: 80, name: http, protocol: HTTP}]}
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: split-tls, namespace: shop}
spec: {hosts: [split.example.com], resolution: DNS, ports: [{number: 443, name: tls, protocol: TLS}]}
