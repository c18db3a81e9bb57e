about: An http route to a port that is named https, and serves plaintext.
calls:
- client http://reviews/ differs=http-route-to-tls-port
---
apiVersion: v1
kind: Service
metadata: {name: misnamed, namespace: shop}
spec: {selector: {app: web}, ports: [{name: https, port: 8090}]}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-http-to-tls-port, namespace: shop}
spec: {hosts: [reviews], http: [{route: [{destination: {host: misnamed, port: {number: 8090}}}]}]}
