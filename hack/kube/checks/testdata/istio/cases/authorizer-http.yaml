about: An external authorizer decides, and adds headers.
meshConfig:
  extensionProviders:
  - name: authz
    envoyExtAuthzHttp:
      service: plain.outside.svc.cluster.local
      port: 8000
      pathPrefix: /check
      includeRequestHeadersInCheck: [x-pass]
      headersToUpstreamOnAllow: [x-checked]
      headersToDownstreamOnDeny: [x-checked]
calls:
- client http://web/a x-pass:yes x-checked:forged
- client http://web/a
- client http://web/b
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: authorizer-http, namespace: shop}
spec:
  selector: {matchLabels: {app: web}}
  action: CUSTOM
  provider: {name: authz}
  rules: [{to: [{operation: {paths: [/a], ports: ['8080']}}]}]
