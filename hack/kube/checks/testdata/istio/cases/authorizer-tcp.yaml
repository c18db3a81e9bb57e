about: A CUSTOM policy on a TCP port.
meshConfig:
  extensionProviders:
  - {name: authz, envoyExtAuthzHttp: {service: plain.outside.svc.cluster.local, port: 8000}}
calls:
- client tcp://web:7000 differs=custom-policy-on-tcp
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: authorizer-tcp, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, action: CUSTOM, provider: {name: authz}, rules: [{}]}
