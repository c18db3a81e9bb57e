about: Under ALLOW_ANY, a TCP entry without addresses captures its port.
calls:
- client tcp://$plain:7000 differs=entry-takes-port
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-tcp-captures, namespace: shop}
spec: {hosts: [queue.example.com], resolution: DNS, ports: [{number: 7000, name: tcp, protocol: TCP}]}
