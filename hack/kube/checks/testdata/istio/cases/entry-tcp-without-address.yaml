about: A TCP entry without addresses takes its port at every address.
meshConfig: {outboundTrafficPolicy: {mode: REGISTRY_ONLY}}
calls:
- client tcp://queue.example.com:7000
- client tcp://$external:7000
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-tcp-without-address, namespace: shop}
spec: {hosts: [queue.example.com], resolution: DNS, ports: [{number: 7000, name: tcp, protocol: TCP}]}
