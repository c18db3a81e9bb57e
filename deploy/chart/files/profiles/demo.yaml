federation:
  # The cluster creates its own federation, so that sidecars get certificates without a further command.
  name: demo.isthmus.internal
  # The cluster's name in that federation.
  cluster: demo
gateway:
  # A trial cluster may have no load balancer.
  type: NodePort
ingress:
  # Tutorials use an ingress gateway.
  enabled: true
  # Clients use the node ports, or kubectl port-forward.
  type: NodePort
dashboard:
  # Tutorials open a dashboard. Users sign in with a Kubernetes token.
  enabled: true
