# Installs the chart with Flux. Set your registry, and the version that make push-chart printed.
apiVersion: source.toolkit.fluxcd.io/v1
kind: OCIRepository
metadata: {name: isthmus, namespace: flux-system}
spec:
  interval: 10m
  url: oci://registry.example.com/isthmus/charts/isthmus
  ref: {tag: 1.2.3}
  layerSelector: {mediaType: application/vnd.cncf.helm.chart.content.v1.tar+gzip, operation: copy}
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata: {name: isthmus, namespace: flux-system}
spec:
  interval: 10m
  releaseName: isthmus
  targetNamespace: isthmus-system
  install: {createNamespace: true}
  driftDetection: {mode: enabled}
  chartRef: {kind: OCIRepository, name: isthmus}
  values:
    profile: eks
