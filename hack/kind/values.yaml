# One replica of each component, so that both clusters fit on a laptop.
profile: kind
image: {pullPolicy: Never}
controlPlane: {replicas: 1}
gateway: {replicas: 1, minReadySeconds: 0, deregistrationDelay: 0s}
edge: {replicas: 1}
