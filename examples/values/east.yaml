# Helm values of the first cluster, which creates the federation and admits the others.
federation:
  name: mesh.example.com
  cluster: east
  region: eu # omit it to use the nodes' label topology.kubernetes.io/region
