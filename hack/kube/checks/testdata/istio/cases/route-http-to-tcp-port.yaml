about: An http route to a port that declares TCP.
calls:
- client http://reviews/
---
apiVersion: v1
kind: Service
metadata: {name: opaque, namespace: shop}
spec: {selector: {app: web}, ports: [{name: tcp, port: 8090}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-http-to-tcp-port, namespace: shop}
spec: {hosts: [reviews], http: [{route: [{destination: {host: opaque, port: {number: 8090}}}]}]}
