package checks

import (
	"strings"
	"testing"
)

// incidentShop is in both clusters. The DestinationRule is that of docs/tasks/database.md.
const incidentShop = strictShop + `---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: pg, namespace: NS}
spec:
  host: pg.shop.svc.clusterset.local
  trafficPolicy: {connectionPool: {tcp: {tcpKeepalive: {time: 10s, interval: 5s, probes: 4}}}}
`

const incidentPod = `
apiVersion: v1
kind: Pod
metadata: {name: POD, namespace: NS, labels: {app: POD}}
spec:
  terminationGracePeriodSeconds: 1
  hostname: POD
  subdomain: members
  containers:
  - {name: program, image: "isthmus.local/apps:1", command: [sh, -ec, SCRIPT], securityContext: {runAsUser: 65534}}
`

const incidentEcho = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: POD, namespace: NS}
spec:
  selector: {matchLabels: {app: POD}}
  template:
    metadata: {labels: {app: POD}}
    spec: {containers: [{name: echo, image: "isthmus.local/echo:1"}]}
`

const (
	primaryScript = `initdb -U postgres -D /tmp/data -A trust
printf 'host %s all all trust\n' all replication >>/tmp/data/pg_hba.conf
echo 'create table orders (id serial primary key)' | postgres --single -D /tmp/data postgres
exec postgres -D /tmp/data -k /tmp -h '*' -c wal_keep_size=256MB`

	replicaScript = `until pg_basebackup -U postgres -h pg.shop.svc.clusterset.local -D /tmp/data -c fast -R
do rm -rf /tmp/data; sleep 1; done
exec postgres -D /tmp/data -k /tmp -h '*'`

	// writerScript keeps one session busy. It sets no timeout, so only the mesh can end a lost session.
	writerScript = `while :; do
  while echo "insert into orders default values returning 'acknowledged ' || id;"; do sleep 0.2; done |
    psql -U postgres -h pg.shop.svc.clusterset.local -qAt -v ON_ERROR_STOP=1 || echo session failed
  sleep 1
done`

	// nginxScript resolves its upstream once, as nginx does by default.
	nginxScript = `until getent hosts api.shop.svc.clusterset.local; do sleep 1; done
echo 'daemon off; master_process off; pid /tmp/pid; events {} http { access_log off; client_body_temp_path /tmp/a;
  proxy_temp_path /tmp/b; fastcgi_temp_path /tmp/c; uwsgi_temp_path /tmp/d; scgi_temp_path /tmp/e;
  server { listen 8080; location / { proxy_pass http://api.shop.svc.clusterset.local:8080; } } }' >/tmp/conf
exec nginx -e stderr -c /tmp/conf`
)

func startIncidentShop(t *testing.T, east, west *cluster) {
	const http, tcp = "ports: [{name: http, port: 8080}]", "ports: [{name: tcp, port: 5432}]"
	for _, c := range []*cluster{east, west} {
		c.green(t)
		c.apply(t, "shop", incidentShop)
	}
	exporter, importer := mcsNamespace{west, "shop"}, mcsNamespace{east, "shop"}
	west.apply(t, "shop", incidentPod, "POD", "primary", "SCRIPT", quote(t, primaryScript))
	west.apply(t, "shop", incidentEcho, "POD", "api")
	exporter.exportService(t, "pg", "selector: {app: primary}, "+tcp)
	exporter.exportService(t, "members", "clusterIP: None, selector: {app: primary}, "+tcp)
	exporter.exportService(t, "api", "selector: {app: api}, "+http)

	east.apply(t, "shop", incidentEcho, "POD", "visitor")
	importer.service(t, "visitor", "selector: {app: visitor}, "+http)
	importer.service(t, "visitors", "clusterIP: None, selector: {app: visitor}, "+http)
	importer.service(t, "nginx", "selector: {app: nginx}, "+http)
	importer.service(t, "replica", "selector: {app: replica}, "+tcp)
	for pod, script := range map[string]string{
		"replica": replicaScript, "writer": writerScript, "nginx": nginxScript, "visitor-shell": "sleep infinity", "unused": "sleep infinity",
	} {
		east.apply(t, "shop", incidentPod, "POD", pod, "SCRIPT", quote(t, script))
	}
	for _, c := range []*cluster{west, east} {
		eventually(t, "the pods exist", func() error {
			pods := c.kubectl(t, "-n", "shop", "get", "pods", "-o", "name")
			return unless(strings.Contains(pods, "api-") || strings.Count(pods, "visitor-") == 2, "%s", pods)
		})
		c.kubectl(t, "-n", "shop", "wait", "pods", "--all", "--for=condition=Ready", "--timeout=5m")
	}
	awaitWrites(t, east)
	east.shell(t, "shop", "visitor-shell/program", "curl -sSf -m 5 nginx:8080", west.Name)
	east.shell(t, "shop", "visitor-shell/program", "psql -U postgres -h replica -At -c 'select count(*) > 0 from orders'", "t")
}
