# One cluster's members of a MongoDB replica set. They have neither persistent volumes nor passwords.
apiVersion: v1
kind: Service
metadata: {name: mongo, namespace: shop}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: mongo}
  ports: [{name: tcp-mongo, port: 27017}]
---
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata: {name: mongo, namespace: shop}
---
apiVersion: security.istio.io/v1
kind: PeerAuthentication
metadata: {name: mongo, namespace: shop}
spec:
  selector: {matchLabels: {app: mongo}}
  mtls: {mode: STRICT}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: mongo, namespace: shop}
spec:
  serviceName: mongo
  podManagementPolicy: Parallel
  selector: {matchLabels: {app: mongo}}
  template:
    metadata: {labels: {app: mongo}}
    spec:
      volumes: [{name: data, emptyDir: {}}]
      containers:
      - name: mongo
        image: mongo
        command: [mongod, --replSet=shop, --bind_ip_all, --nounixsocket, --oplogSize=100, --wiredTigerCacheSizeGB=0.5]
        volumeMounts: [{name: data, mountPath: /data/db}]
        readinessProbe: {tcpSocket: {port: 27017}, periodSeconds: 5, timeoutSeconds: 5}
