about: ISTIO_MUTUAL to the address of a pod.
calls:
- client http://pod.example.com/ differs=unmet-tls
---
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: default, namespace: shop}
spec: {mtls: {mode: STRICT}}
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: entry-mutual-to-address, namespace: shop}
spec:
  hosts: [pod.example.com]
  location: MESH_INTERNAL
  resolution: STATIC
  endpoints: [{address: $web}]
  ports: [{number: 80, name: http, protocol: HTTP, targetPort: 8080}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: entry-mutual-to-address, namespace: shop}
spec: {host: pod.example.com, trafficPolicy: {tls: {mode: ISTIO_MUTUAL}}}
