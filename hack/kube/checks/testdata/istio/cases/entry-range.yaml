about: A range opens its addresses on one port.
meshConfig: {outboundTrafficPolicy: {mode: REGISTRY_ONLY}}
calls:
- client tcp://$second:7000
- client tcp://$external:7000
- client tcp://$second:7002
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-range, namespace: shop}
spec: {hosts: [range.example.com], addresses: [$second/31], ports: [{number: 7000, name: tcp, protocol: TCP}]}
