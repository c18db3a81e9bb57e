apiVersion: v1
kind: Namespace
metadata:
  name: shop
  labels: {isthmus.dev/inject: enabled}
