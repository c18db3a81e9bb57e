about: Two authorizers for one workload.
meshConfig:
  extensionProviders:
  - name: one
    envoyExtAuthzHttp:
      service: plain.outside.svc.cluster.local
      port: 8000
      includeRequestHeadersInCheck: [x-pass]
  - {name: two, envoyExtAuthzHttp: {service: plain.outside.svc.cluster.local, port: 8000}}
calls:
- client http://web/a x-pass:yes differs=several-authorizers
- client http://web/c
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: one, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  action: CUSTOM
  provider: {name: one}
  rules: [{to: [{operation: {paths: [/a], ports: ['8080']}}]}]
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: two, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  action: CUSTOM
  provider: {name: two}
  rules: [{to: [{operation: {paths: [/b], ports: ['8080']}}]}]
