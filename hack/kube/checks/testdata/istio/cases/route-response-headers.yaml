about: Response headers are set, added and removed.
calls:
- client http://web/?header=x-a:old
- client http://web/?header=x-b:old
- client http://web/?header=x-c:old
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: route-response-headers, namespace: shop}
spec:
  hosts: [web]
  http:
  - headers: {response: {set: {x-a: new}, add: {x-b: new}, remove: [x-c]}}
    route: [{destination: {host: web}}]
