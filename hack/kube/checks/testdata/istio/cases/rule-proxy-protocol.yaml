about: The PROXY protocol.
calls:
- client tcp://plain.outside:7000 differs=protocol-to-services
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: rule-proxy-protocol, namespace: shop}
spec: {host: plain.outside.svc.cluster.local, trafficPolicy: {proxyProtocol: {version: V1}}}
