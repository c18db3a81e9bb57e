about: An authorizer without endpoints.
meshConfig:
  extensionProviders:
  - {name: authz, envoyExtAuthzGrpc: {service: down.shop.svc.cluster.local, port: 9000, statusOnError: '503'}}
  - {name: open, envoyExtAuthzGrpc: {service: down.shop.svc.cluster.local, port: 9000, failOpen: true}}
calls:
- client http://web/
- client http://guest.other/
---
apiVersion: v1
kind: Service
metadata: {name: down, namespace: shop}
spec: {selector: {app: none}, ports: [{name: grpc, port: 9000}]}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: authorizer-down, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  action: CUSTOM
  provider: {name: authz}
  rules: [{to: [{operation: {ports: ['8080']}}]}]
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: authorizer-down, namespace: other}
spec: {action: CUSTOM, provider: {name: open}, rules: [{to: [{operation: {ports: ['8080']}}]}]}
