package checks

import "testing"

// redisWithSentinel is a primary, a replica and a Sentinel. None of them announces its own address.
const redisWithSentinel = `
apiVersion: v1
kind: Service
metadata: {name: redis, namespace: NS}
spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: redis}, ports: [{port: 6379}]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: redis, namespace: NS}
spec:
  serviceName: redis
  replicas: 2
  selector: {matchLabels: {app: redis}}
  template:
    metadata: {labels: {app: redis}, annotations: {isthmus.dev/preserve-source: "true"}}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
      - name: redis
        image: isthmus.local/apps:1
        command: [sh, -c, 'primary=; [ $HOSTNAME = redis-0 ] || primary="--replicaof redis-0.redis 6379"; exec redis-server --dir /tmp --protected-mode no $primary']
---
apiVersion: v1
kind: Pod
metadata: {name: sentinel, namespace: NS}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - name: sentinel
    image: isthmus.local/apps:1
    command: [sh, -c, 'until redis-cli -h redis-1.redis ping; do sleep 1; done;
      printf "sentinel resolve-hostnames yes\nsentinel monitor main redis-0.redis 6379 1\n" >/tmp/conf; exec redis-server /tmp/conf --sentinel']
`

// sentinel fails Redis over under STRICT mTLS. The primary must see its replica's pod address, or Sentinel cannot reach the replica.
func (l podsLab) sentinel(t *testing.T) {
	l.apply(t, l.ns, redisWithSentinel)
	defer l.kill("sentinel")
	defer l.kubectl(t, "-n", l.ns, "delete", "statefulset", "redis", "--wait=false")
	replica := l.ready(t, l.ns, "redis-1").Status.PodIP
	l.shell(t, l.ns, "redis-0/redis", "redis-cli info replication", "ip="+replica+",port=6379,state=online")
	l.shell(t, l.ns, "sentinel/sentinel", "redis-cli -p 26379 sentinel failover main", "OK")
	l.shell(t, l.ns, "redis-1/redis", "redis-cli info replication", "role:master")
}
