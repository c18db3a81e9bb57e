# What every case starts from, in both meshes.
{apiVersion: v1, kind: Namespace, metadata: {name: istio-system}}
---
{apiVersion: v1, kind: Namespace, metadata: {name: outside}}
---
{apiVersion: v1, kind: Namespace, metadata: {name: shop, labels: {istio-injection: enabled}}}
---
{apiVersion: v1, kind: Namespace, metadata: {name: other, labels: {istio-injection: enabled}}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: client, namespace: shop}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: web, namespace: shop}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: reviews, namespace: shop}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: guest, namespace: other}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: plain, namespace: outside}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: ingress, namespace: istio-system}}
---
{apiVersion: v1, kind: ServiceAccount, metadata: {name: egress, namespace: istio-system}}
---
{apiVersion: v1, kind: Secret, metadata: {name: server, namespace: shop},
  data: {tls.crt: $serverCert, tls.key: $serverKey, ca.crt: $ca}}
---
{apiVersion: v1, kind: Secret, metadata: {name: gateway, namespace: shop},
  data: {tls.crt: $gatewayCert, tls.key: $gatewayKey, ca.crt: $ca}}
---
{apiVersion: v1, kind: Secret, metadata: {name: partner, namespace: shop},
  data: {tls.crt: $partnerCert, tls.key: $partnerKey, ca.crt: $ca}}
---
{apiVersion: v1, kind: Secret, metadata: {name: gateway, namespace: istio-system},
  data: {tls.crt: $gatewayCert, tls.key: $gatewayKey, ca.crt: $ca}}
---
{apiVersion: v1, kind: Secret, metadata: {name: server, namespace: istio-system},
  data: {tls.crt: $serverCert, tls.key: $serverKey, ca.crt: $ca}}
---
{apiVersion: v1, kind: Secret, metadata: {name: partner, namespace: istio-system},
  data: {tls.crt: $partnerCert, tls.key: $partnerKey, ca.crt: $ca}}
---
{apiVersion: v1, kind: Secret, metadata: {name: partner, namespace: other},
  data: {tls.crt: $partnerCert, tls.key: $partnerKey, ca.crt: $ca}}
---
{apiVersion: v1, kind: Secret, metadata: {name: ca, namespace: shop}, data: {ca.crt: $ca}}
---
{apiVersion: v1, kind: Secret, metadata: {name: wrong-ca, namespace: shop}, data: {ca.crt: $wrongCA}}
---
{apiVersion: v1, kind: Secret, metadata: {name: ca, namespace: istio-system}, data: {ca.crt: $ca}}
---
{apiVersion: v1, kind: Secret, metadata: {name: wrong-ca, namespace: istio-system}, data: {ca.crt: $wrongCA}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: secrets, namespace: shop}
rules: [{apiGroups: [""], resources: [secrets], verbs: [get, list, watch]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: secrets, namespace: shop}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: secrets}
subjects: [{kind: ServiceAccount, name: client}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: secrets, namespace: istio-system}
rules: [{apiGroups: [""], resources: [secrets], verbs: [get, list, watch]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: secrets, namespace: istio-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: secrets}
subjects: [{kind: ServiceAccount, name: ingress}, {kind: ServiceAccount, name: egress}]
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec:
  selector: {app: web}
  ports:
  - {name: http, port: 80, targetPort: 8080}
  - {name: undeclared, port: 8081}
  - {name: http2, port: 8082}
  - {name: grpc, port: 9090}
  - {name: tcp, port: 7000}
  - {name: tcp-greeting, port: 7001}
  - {name: queue, port: 7002}
  - {name: https, port: 443, targetPort: 8443}
---
apiVersion: v1
kind: Service
metadata: {name: reviews, namespace: shop}
spec:
  selector: {app: reviews}
  ports: [{name: http, port: 80, targetPort: 8080}, {name: tcp, port: 7000}, {name: grpc, port: 9090}]
---
apiVersion: v1
kind: Service
metadata: {name: guest, namespace: other}
spec:
  selector: {app: guest}
  ports: [{name: http, port: 80, targetPort: 8080}]
---
apiVersion: v1
kind: Service
metadata: {name: plain, namespace: outside}
spec:
  selector: {app: plain}
  ports: [{name: http, port: 80, targetPort: 8080}, {name: tcp, port: 7000}, {name: http-authz, port: 8000}]
---
apiVersion: v1
kind: Service
metadata: {name: ingress, namespace: istio-system}
spec:
  selector: {istio: ingressgateway}
  ports: [{name: http2, port: 80, targetPort: 8080}, {name: https, port: 443, targetPort: 8443}, {name: tcp, port: 31400}]
---
apiVersion: v1
kind: Service
metadata: {name: egress, namespace: istio-system}
spec:
  selector: {istio: egressgateway}
  ports: [{name: http2, port: 80}, {name: https, port: 443}]
---
apiVersion: v1
kind: Service
metadata: {name: public, namespace: shop}
spec:
  selector: {gateway.networking.k8s.io/gateway-name: public}
  ports: [{name: http, port: 80}, {name: https, port: 443}]
---
apiVersion: v1
kind: Pod
metadata: {name: client, namespace: shop, labels: {app: client}}
spec:
  serviceAccountName: client
  terminationGracePeriodSeconds: 1
  containers: [{name: probe, image: "isthmus.local/probe:1", args: [serve, client]}]
---
apiVersion: v1
kind: Pod
metadata: {name: guest, namespace: other, labels: {app: guest}}
spec:
  serviceAccountName: guest
  terminationGracePeriodSeconds: 1
  containers: [{name: probe, image: "isthmus.local/probe:1", args: [serve, guest]}]
---
apiVersion: v1
kind: Pod
metadata: {name: plain, namespace: outside, labels: {app: plain}}
spec:
  serviceAccountName: plain
  terminationGracePeriodSeconds: 1
  containers: [{name: probe, image: "isthmus.local/probe:1", args: [serve, plain]}]
---
apiVersion: v1
kind: Pod
metadata: {name: reviews-v1, namespace: shop, labels: {app: reviews, version: v1}}
spec:
  serviceAccountName: reviews
  terminationGracePeriodSeconds: 1
  containers: [{name: probe, image: "isthmus.local/probe:1", args: [serve, reviews-v1]}]
---
apiVersion: v1
kind: Pod
metadata: {name: reviews-v2, namespace: shop, labels: {app: reviews, version: v2}}
spec:
  serviceAccountName: reviews
  terminationGracePeriodSeconds: 1
  containers: [{name: probe, image: "isthmus.local/probe:1", args: [serve, reviews-v2]}]
---
apiVersion: v1
kind: Pod
metadata: {name: web, namespace: shop, labels: {app: web}}
spec:
  serviceAccountName: web
  hostname: web-0
  subdomain: members
  terminationGracePeriodSeconds: 1
  volumes: [{name: tls, secret: {secretName: server}}]
  containers:
  - name: probe
    image: isthmus.local/probe:1
    args: [serve, web, /tls/tls.crt, /tls/tls.key, /tls/ca.crt]
    volumeMounts: [{name: tls, mountPath: /tls}]
---
apiVersion: v1
kind: Pod
metadata:
  name: ingress
  namespace: istio-system
  labels: {istio: ingressgateway, sidecar.istio.io/inject: "true"}
  annotations: {inject.istio.io/templates: gateway}
spec:
  serviceAccountName: ingress
  terminationGracePeriodSeconds: 1
  containers: [{name: istio-proxy, image: auto, imagePullPolicy: Never}]
---
apiVersion: v1
kind: Pod
metadata:
  name: egress
  namespace: istio-system
  labels: {istio: egressgateway, sidecar.istio.io/inject: "true"}
  annotations: {inject.istio.io/templates: gateway}
spec:
  serviceAccountName: egress
  terminationGracePeriodSeconds: 1
  containers: [{name: istio-proxy, image: auto, imagePullPolicy: Never}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: public, namespace: shop}
spec:
  gatewayClassName: istio
  listeners:
  - {name: http, port: 80, protocol: HTTP}
  - name: https
    port: 443
    protocol: HTTPS
    hostname: "*.example.com"
    tls: {certificateRefs: [{name: gateway}]}
    allowedRoutes: {namespaces: {from: All}}
