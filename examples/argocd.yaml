# Installs the chart with Argo CD. Set your registry, and the version that make push-chart printed.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata: {name: isthmus, namespace: argocd}
spec:
  project: default
  destination: {name: in-cluster, namespace: isthmus-system}
  source:
    repoURL: registry.example.com/isthmus/charts
    chart: isthmus
    targetRevision: 1.2.3
    helm:
      valuesObject:
        profile: gke
        crds: {adopt: true} # if no other application owns Istio's CRDs
  syncPolicy:
    automated: {prune: true, selfHeal: true}
    syncOptions: [CreateNamespace=true]
