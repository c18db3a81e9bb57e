gateway:
  annotations:
    # A Network Load Balancer preserves client addresses and counts TCP keepalives as activity. The default, a Classic Load Balancer, does neither. Set it before the Service exists.
    service.beta.kubernetes.io/aws-load-balancer-type: nlb
    # Without it, the load balancer's address in a zone reaches only the pods of that zone.
    service.beta.kubernetes.io/aws-load-balancer-cross-zone-load-balancing-enabled: "true"
  # The load balancer needs several health checks to start using a node.
  minReadySeconds: 60
  # It needs several to stop using one.
  deregistrationDelay: 30s
ingress:
  annotations:
    # A Network Load Balancer preserves client addresses and counts TCP keepalives as activity. The default, a Classic Load Balancer, does neither. Set it before the Service exists.
    service.beta.kubernetes.io/aws-load-balancer-type: nlb
    # Without it, the load balancer's address in a zone reaches only the pods of that zone.
    service.beta.kubernetes.io/aws-load-balancer-cross-zone-load-balancing-enabled: "true"
  # The load balancer needs several health checks to start using a node.
  minReadySeconds: 60
  # It needs several to stop using one.
  deregistrationDelay: 30s
gatewayAPI:
  annotations:
    # As for `ingress`.
    service.beta.kubernetes.io/aws-load-balancer-type: nlb
    # As for `ingress`.
    service.beta.kubernetes.io/aws-load-balancer-cross-zone-load-balancing-enabled: "true"
  # As for `ingress`.
  minReadySeconds: 60
  # As for `ingress`.
  deregistrationDelay: 30s
