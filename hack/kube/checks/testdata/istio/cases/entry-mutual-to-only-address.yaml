about: ISTIO_MUTUAL to a pod's address on a port of no Service.
calls:
- client http://$web:8090/
---
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: default, namespace: shop}
spec: {mtls: {mode: STRICT}}
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-mutual-to-only-address, namespace: shop}
spec:
  hosts: [direct.example.com]
  addresses: [$web]
  location: MESH_INTERNAL
  ports: [{number: 8090, name: http, protocol: HTTP}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: entry-mutual-to-only-address, namespace: shop}
spec: {host: direct.example.com, trafficPolicy: {tls: {mode: ISTIO_MUTUAL}}}
