about: An IP address as the host of a route.
calls:
- client http://$second/ differs=ignored-route-field
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-address-as-host, namespace: shop}
spec: {hosts: [$second], http: [{route: [{destination: {host: web, port: {number: 80}}}]}]}
