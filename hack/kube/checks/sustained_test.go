package checks

import (
	"flag"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"
)

var sustainFor = flag.Duration("sustain", 5*time.Minute, "duration of the load in TestNothingIsLost/sustained")

// The download is larger than all buffers on its way, so that a client which stops reading stalls its stream.
const nginxWithDownload = `head -c 32M /dev/urandom >/tmp/download
echo 'daemon off; pid /tmp/pid; events {} http { access_log off; client_body_temp_path /tmp/1; proxy_temp_path /tmp/2;
  fastcgi_temp_path /tmp/3; uwsgi_temp_path /tmp/4; scgi_temp_path /tmp/5;
  server { listen 8080; location / { return 200 "{}"; } location /download { root /tmp; } } }' >/tmp/conf
exec nginx -e stderr -c /tmp/conf`

const postgresServer = `initdb -N -D /tmp/data -A trust; echo 'host all all all trust' >>/tmp/data/pg_hba.conf
exec postgres -F -D /tmp/data -k /tmp -h '*'`

const syslogReceiver = "exec socat -u TCP-LISTEN:5514,fork,backlog=128 OPEN:/tmp/log,creat,append"

// The clients' scripts run for $seconds.
const (
	// slowDownloads pause for longer than the load generator waits for a response.
	slowDownloads = `end=$(($(date +%s) + seconds))
for client in 1 2 3 4; do
  (sleep $client; while [ $(date +%s) -lt $end ]; do curl -sSf -m 120 $url 2>&1 | (sleep 15; cksum); done) &
done; wait`
	// inserts adds 12 rows a second: 10 in two sessions, and 2 with a connection each.
	inserts = `echo 'insert into written values (1)' >/tmp/sql
run() { timeout $((2 * seconds + 60)) pgbench -n -f /tmp/sql -U nobody -h $host "$@" postgres; }
run -R 10 -c 2 -t $((5 * seconds)) &
run -R 2 -C -t $((2 * seconds)); wait $!`
	// messages sends 5 a second: one on a lasting connection, and 4 with a connection each, in both framings.
	messages = `send() { logger --tcp -n $host -P 5514 "$@"; }
for i in $(seq $seconds); do
  for k in 1 2; do send "message-$i-$k-line." & send --octet-count "message-$i-$k-counted." & done
  echo "message-$i-lasting."; sleep 1
done | send`
)

// clientRules and serverRules change in every round.
const clientRules = `
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: nginx, namespace: shop}
spec:
  host: nginx.shop.svc.clusterset.local
  trafficPolicy: {loadBalancer: {simple: BALANCER}, connectionPool: {http: {http2MaxRequests: 100ROUND}}}
  subsets: [{name: west, labels: {topology.istio.io/cluster: west}}]
---
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: tcp, namespace: shop}
spec: {host: "*.shop.svc.clusterset.local", trafficPolicy: {connectionPool: {tcp: {maxConnections: 100ROUND}}}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: nginx, namespace: shop}
spec:
  hosts: [nginx.shop.svc.clusterset.local, isthmus-ingressgateway.isthmus-system]
  gateways: [public, mesh]
  http:
  - headers: {response: {set: {x-round: "ROUND."}}}
    route:
    - {destination: {host: nginx.shop.svc.clusterset.local}, weight: 10}
    - {destination: {host: nginx.shop.svc.clusterset.local, subset: west}, weight: ROUND}
`

const serverRules = `
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: deny, namespace: shop}
spec: {action: DENY, rules: [{to: [{operation: {ports: ["8080"], paths: [/denied/ROUND]}}]}]}
`

const publicGateway = `
apiVersion: networking.istio.io/v1
kind: Gateway
metadata: {name: public, namespace: shop}
spec: {selector: {istio: ingressgateway}, servers: [{port: {number: 80, name: http, protocol: HTTP}, hosts: ["*"]}]}
`

// nginxURLs are by the Deployment in east that uses them.
var nginxURLs = map[string]string{
	"visitor": "http://isthmus-ingressgateway.isthmus-system/", "client": "http://nginx.shop.svc.clusterset.local:8080/",
}

func (l strictLab) deployPrograms(t *testing.T) {
	for _, p := range []struct{ name, command, port string }{
		{"nginx", nginxWithDownload, "{name: http, port: 8080}"},
		{"postgres", postgresServer, "{name: postgres, port: 5432}"},
		{"syslog", syslogReceiver, "{name: syslog, port: 5514}"},
	} {
		l.west.apply(t, "shop", restrictedProgram, "PROGRAM", p.name, "COMMAND", quote(t, p.command))
		l.west.exportService(t, p.name, "selector: {app: "+p.name+"}, ports: ["+p.port+"]")
	}
}

// changeRules applies the rules of a round, and waits until the gateway and the server enforce them.
func (l strictLab) changeRules(t *testing.T, round int) {
	number, balancer := fmt.Sprint(round), []string{"ROUND_ROBIN", "LEAST_REQUEST", "RANDOM"}[round%3]
	l.east.apply(t, "shop", clientRules, "ROUND", number, "BALANCER", balancer)
	l.west.apply(t, "shop", serverRules, "ROUND", number)
	const curl = "curl -sS -m 5 -w '%{http_code} %header{x-round}' "
	l.east.awaitOutput(t, "visitor", curl+nginxURLs["visitor"]+"denied/"+number, "403 "+number+".")
}

// sustained uses nginx, PostgreSQL and syslog from the other cluster, with slow clients and changing rules.
func (l strictLab) sustained(t *testing.T) {
	database, syslog, seconds := l.east.host("postgres"), l.east.host("syslog"), int(sustainFor.Seconds())
	l.east.applyGateways(t, "shop", publicGateway)
	l.changeRules(t, 0)
	l.east.awaitOutput(t, "client", psql(database)+" -c 'create table if not exists written (n int)'", "CREATE")
	l.east.awaitOutput(t, "client", "curl -sSf -m 5 "+nginxURLs["client"], "{}")
	eventually(t, "syslog receives a message", func() error {
		if _, err := l.east.script("client", "logger --tcp -P 5514 -n "+syslog+" ready"); err != nil {
			return err
		}
		_, err := l.west.script("syslog", "grep ready /tmp/log")
		return err
	})
	checksum, err := l.west.script("nginx", "cksum </tmp/download")
	if err != nil {
		t.Fatal(err)
	}
	run := func(deployment, variable, script string) string {
		out, err := l.east.script(deployment, fmt.Sprintf("seconds=%d %s\n%s", seconds, variable, script))
		if err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		return out
	}
	var clients sync.WaitGroup
	defer clients.Wait()
	loads := map[string]func() load{}
	for deployment, url := range nginxURLs {
		loads[url] = l.east.load(t, deployment, "POST", url, 25)
		clients.Go(func() {
			out := run(deployment, "url="+url+"download", slowDownloads)
			t.Logf("%s: %d slow downloads", url, strings.Count(out, checksum))
			if out == "" || strings.ReplaceAll(out, checksum, "") != "" {
				t.Errorf("slow downloads from %s have the checksums and sizes\n%swant %s", url, out, checksum)
			}
		})
	}
	clients.Go(func() { run("client", "host="+database, inserts) })
	clients.Go(func() { run("client", "host="+syslog, messages) })
	rounds := 0
	for end, tick := time.Now().Add(*sustainFor), time.Tick(3*time.Second); time.Now().Before(end); <-tick {
		rounds++
		l.changeRules(t, rounds)
	}
	clients.Wait()
	noneFailed(t, loads)
	l.west.awaitOutput(t, "client", "echo =$("+psql("postgres")+" -c 'select count(*) from written')=",
		fmt.Sprint("=", 12*seconds, "="))
	l.west.awaitOutput(t, "syslog", `echo =$(grep -o 'message-[-0-9a-z]*\.' /tmp/log | sort | uniq -u | wc -l)=`,
		fmt.Sprint("=", 5*seconds, "="))
	t.Logf("%d rule changes, %d rows and %d syslog messages", rounds, 12*seconds, 5*seconds)
}
