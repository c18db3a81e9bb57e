# Denies all traffic of the namespace shop, except that within it and the mesh's own connections.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: default-deny, namespace: shop}
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
  ingress:
  - from:
    - podSelector: {}
    # Other clusters' calls come from the east-west gateway or the edge proxy, and visitors' from an ingress gateway.
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: isthmus-system}}
      podSelector:
        matchExpressions: [{key: app.kubernetes.io/component, operator: In, values: [gateway, edge, ingressgateway]}]
  egress:
  - to: [{podSelector: {}}]
  - to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}}]
    ports: [{protocol: UDP, port: 53}, {protocol: TCP, port: 53}]
  - to:
    - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: isthmus-system}}
      podSelector: {matchLabels: {app.kubernetes.io/component: controlplane}}
    ports: [{protocol: TCP, port: 15012}]
  # Sidecars connect straight to other clusters' gateways. With node ports or hubs, list the ports of isthmus cluster list.
  - to: [{ipBlock: {cidr: 0.0.0.0/0}}, {ipBlock: {cidr: "::/0"}}]
    ports: [{protocol: TCP, port: 15443}]
