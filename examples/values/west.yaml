# Helm values of a cluster that joins. It waits for a join token in this Secret, and takes its name from the token.
federation:
  joinTokenSecret: isthmus-join
  region: us # omit it to use the nodes' label topology.kubernetes.io/region
