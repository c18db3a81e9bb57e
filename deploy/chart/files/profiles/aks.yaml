gateway:
  annotations:
    # The default drops connections that are idle for 4 minutes.
    service.beta.kubernetes.io/azure-load-balancer-tcp-idle-timeout: "30"
ingress:
  annotations:
    # The default drops connections that are idle for 4 minutes.
    service.beta.kubernetes.io/azure-load-balancer-tcp-idle-timeout: "30"
gatewayAPI:
  annotations:
    # As for `ingress`.
    service.beta.kubernetes.io/azure-load-balancer-tcp-idle-timeout: "30"
