# The namespace of the sample applications. Its pods get a sidecar.
apiVersion: v1
kind: Namespace
metadata:
  name: shop
  labels: {isthmus.dev/inject: enabled}
