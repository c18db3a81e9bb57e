gateway:
  annotations:
    # Selects the backend service-based load balancer that Google recommends, instead of one with a target pool. It applies only to a new Service.
    cloud.google.com/l4-rbs: enabled
ingress:
  annotations:
    # Selects the backend service-based load balancer that Google recommends, instead of one with a target pool. It applies only to a new Service.
    cloud.google.com/l4-rbs: enabled
gatewayAPI:
  annotations:
    # As for `ingress`.
    cloud.google.com/l4-rbs: enabled
cni:
  # GKE nodes have their CNI plugins in this directory.
  binDir: /home/kubernetes/bin
