about: DISABLE fails against STRICT.
calls:
- client http://web/
- client tcp://web:7000
---
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: default, namespace: shop}
spec: {mtls: {mode: STRICT}}
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: rule-disable-against-strict, namespace: shop}
spec: {host: web, trafficPolicy: {tls: {mode: DISABLE}}}
