about: An authorizer on the pod's loopback.
meshConfig:
  extensionProviders:
  - name: authz
    envoyExtAuthzHttp: {service: authz.local, port: 8000, includeRequestHeadersInCheck: [x-pass]}
calls:
- client http://web/ x-pass:yes
- client http://web/
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: authorizer-in-pod, namespace: shop}
spec:
  hosts: [authz.local]
  resolution: STATIC
  endpoints: [{address: 127.0.0.1}]
  ports: [{number: 8000, name: http, protocol: HTTP}]
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: authorizer-in-pod, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  action: CUSTOM
  provider: {name: authz}
  rules: [{to: [{operation: {ports: ['8080']}}]}]
