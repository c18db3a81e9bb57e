about: An added metric label does not affect traffic.
calls:
- client http://web/
---
apiVersion: telemetry.istio.io/v1
kind: Telemetry
metadata: {name: telemetry-added-label, namespace: shop}
spec: {metrics: [{overrides: [{tagOverrides: {verb: {value: request.method}}}]}]}
