apiVersion: v2
name: isthmus
description: The Isthmus control plane and east-west gateway for one cluster of a multi-cluster service mesh
type: application
version: 0.1.0
appVersion: dev
kubeVersion: ">=1.31.0-0"
dependencies:
- {name: crds, version: 0.1.0}
