about: A policy by path, a route and a scope on a port that declares no protocol.
calls:
- client http://web:8081/a
- client http://web:8081/b
---
apiVersion: networking.istio.io/v1
kind: Sidecar
metadata: {name: policy-undeclared-port-in-scope, namespace: shop}
spec: {egress: [{hosts: [./*]}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: policy-undeclared-port-in-scope, namespace: shop}
spec: {hosts: [web], http: [{route: [{destination: {host: web}}]}]}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: policy-undeclared-port-in-scope, namespace: shop}
spec: {selector: {matchLabels: {app: web}}, rules: [{to: [{operation: {paths: [/a]}}]}]}
