//go:build mesh

package checks

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// eastServices are the Kubernetes cluster's side: reviews serves HTTP and gRPC, orders is PostgreSQL, and billing runs on a machine.
const eastServices = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: reviews, namespace: shop}
spec:
  selector: {matchLabels: {app: reviews}}
  template:
    metadata: {labels: {app: reviews}}
    spec:
      terminationGracePeriodSeconds: 1
      containers: [{name: echo, image: "isthmus.local/echo:1", env: [{name: CLUSTER, value: east}]}]
---
apiVersion: v1
kind: Service
metadata: {name: reviews, namespace: shop}
spec: {selector: {app: reviews}, ports: [{name: http, port: 80, targetPort: 8080}, {name: grpc, port: 9090}]}
---
apiVersion: v1
kind: Service
metadata: {name: orders, namespace: shop}
spec: {selector: {app: orders}, ports: [{name: tcp, port: 5432}]}
---
apiVersion: networking.istio.io/v1
kind: WorkloadGroup
metadata: {name: billing, namespace: shop}
spec:
  metadata: {labels: {app: billing}}
  template: {serviceAccount: billing, ports: {http: 80}}
---
apiVersion: v1
kind: Service
metadata: {name: billing, namespace: shop}
spec: {selector: {app: billing}, ports: [{name: http, port: 80}]}
`

// denyCaller denies the principal CALLER at the workloads with the label app=APP.
const denyCaller = `
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: deny-APP, namespace: shop}
spec:
  selector: {matchLabels: {app: APP}}
  action: DENY
  rules: [{from: [{source: {principals: [CALLER]}}]}]
`

// flow is a use of a service by a client that knows nothing of the mesh.
type flow struct {
	name         string
	client       func(string) (string, error)
	script, want string
}

func (f flow) try() error {
	out, err := f.client(f.script)
	if err := wants(out, err, f.want); err != nil {
		return fmt.Errorf("%s: %w", f.name, err)
	}
	return nil
}

// mixedFederation is the Kubernetes cluster east with the machine vm, and the plain cluster plant of cp, web and db.
type mixedFederation struct {
	east            *cluster
	cp, web, db, vm machine
	flows           []flow
}

// TestMachineFederation carries HTTP, gRPC and PostgreSQL both ways between a Kubernetes cluster and a cluster of Debian machines.
func TestMachineFederation(t *testing.T) {
	f := &mixedFederation{east: clusters[0]}
	f.startEast(t)
	all := newMachines(t, f.east)
	f.startPlant(t, all)
	f.startVM(t, all)
	const suffix, sum = ".shop.svc.clusterset.local", " -At postgres -c 'select sum(n) from generate_series(1, 100) n'"
	at := func(protocol, host string) string { return strings.ReplaceAll(calls[protocol], "HOST", host) }
	pod, www, vm := f.east.inClient, f.web.as("www-data"), f.vm.as("www-data")
	f.flows = []flow{
		{"pod to nginx", pod, at("http", "web"+suffix), "Welcome to nginx"},
		{"pod to gRPC", pod, at("grpc", "stock"+suffix), "plant"},
		{"pod to PostgreSQL", pod, "PGCONNECT_TIMEOUT=10 psql -U postgres -h ledger" + suffix + sum, "5050"},
		{"machine to HTTP", www, at("http", "reviews"+suffix), "spiffe://plant.mesh.example.com/ns/shop/sa/web"},
		{"machine to gRPC", www, at("grpc", "reviews"+suffix), "east"},
		{"machine to PostgreSQL", www, "PGCONNECT_TIMEOUT=10 psql -U nobody -h orders" + suffix + sum, "5050"},
		{"pod to its cluster's machine", pod, at("http", "billing"), "Welcome to nginx"},
		{"machine to the other cluster's machine", www, at("http", "billing"+suffix), "Welcome to nginx"},
		{"east's machine to a pod", vm, at("http", "reviews.shop.svc.cluster.local"), "spiffe://east.mesh.example.com/ns/shop/sa/billing"},
		{"east's machine to plant", vm, at("http", "web"+suffix), "Welcome to nginx"},
	}
	f.works(t)
	t.Run("root CA rotation", f.rotation)
	t.Run("every machine reboots", func(t *testing.T) {
		for i, m := range []machine{f.cp, f.web, f.db, f.vm} {
			all.must(t, []string{"reboot", m.name, "--hard"}[:2+i%2]...) // every second one loses power
		}
		f.works(t)
	})
	t.Run("a policy denies a caller in each direction", f.denial)
}

func (f *mixedFederation) startEast(t *testing.T) {
	c := f.east
	c.installed(t, "--set", "controlPlane.replicas=1,gateway.replicas=1,gateway.minReadySeconds=0,gateway.deregistrationDelay=0s,edge.enabled=false,machines.enabled=true")
	c.apply(t, "shop", strictShop)
	t.Cleanup(func() { c.kubectl(t, "delete", "namespace", "shop") })
	c.diagnoseOnFailure(t)
	c.apply(t, "shop", eastServices)
	c.apply(t, "shop", restrictedProgram, "PROGRAM", "client", "COMMAND", "sleep infinity")
	c.apply(t, "shop", restrictedProgram, "PROGRAM", "orders", "COMMAND", quote(t, programs[2].server))
	for _, service := range []string{"reviews", "orders", "billing"} {
		c.isthmus(t, "", "service", "export", service, "-n", "shop")
	}
}

func (f *mixedFederation) startPlant(t *testing.T, all *machines) {
	f.cp, f.web, f.db = all.up(t, "cp"), all.up(t, "web", "--enable", "nginx", "--resolved"), all.up(t, "db", "--enable", "postgresql")
	token := f.east.isthmus(t, "", "cluster", "token", "create", "plant", "--namespaces", "shop")
	f.cp.run(t, "systemctl enable --now isthmus-controlplane isthmus-gateway; isthmus cluster join --gateway "+f.cp.address+":15443 --token "+token)
	f.cp.run(t, "isthmus apply -f - <<EOF\n"+strictShop[strings.Index(strictShop, "---"):]+"EOF")
	enroll := func(m machine, account string) {
		m.run(t, "isthmus machine enroll --name "+account+" --token "+f.cp.run(t, "isthmus machine token create -n shop --service-account "+account))
	}
	echo := filepath.Join(t.TempDir(), "echo")
	if out, err := exec.Command("go", "build", "-C", filepath.Join(repository, "hack/images"), "-o", echo, "./echo").CombinedOutput(); err != nil {
		t.Fatalf("build echo: %v\n%s", err, out)
	}
	all.must(t, "copy", "web", echo, "/usr/local/bin/echo-server")
	f.web.run(t, `useradd --system stock
		printf '[Service]\nUser=stock\nEnvironment=CLUSTER=plant\nExecStart=/usr/local/bin/echo-server\n[Install]\nWantedBy=multi-user.target\n' >/etc/systemd/system/stock.service
		systemctl enable --now stock`)
	f.db.run(t, `cd /etc/postgresql/*/main; echo "listen_addresses = '*'" >>postgresql.conf; echo 'host all all 127.0.0.6/32 trust' >>pg_hba.conf; systemctl restart 'postgresql@*'`)
	enroll(f.web, "web")
	enroll(f.web, "stock")
	enroll(f.db, "ledger")
	f.web.run(t, `isthmus workload add --name web-1 --service-account web --user www-data --service web --port http:80 --export
		isthmus workload add --name stock-1 --service-account stock --user stock --service stock --port http:8080 --port grpc:9090 --export`)
	f.db.run(t, "isthmus workload add --name ledger-1 --all-users --service ledger --port tcp:5432 --export")
}

func (f *mixedFederation) startVM(t *testing.T, all *machines) {
	f.vm = all.up(t, "vm", "--enable", "nginx", "--gateway", f.east.Nodes[0].Link) // a node routes to the pods
	f.east.awaitCheck(t, "machine-access", "ok", ":15012")
	token := f.east.isthmus(t, "", "machine", "token", "create", "-n", "shop", "--group", "billing")
	eventually(t, "the machine enrolls", func() error {
		_, err := f.vm.try("isthmus machine enroll --token " + token)
		return err
	})
	f.vm.run(t, "isthmus workload add --name billing-1 --user www-data")
}

// works waits until every flow succeeds and both clusters pass their checks.
func (f *mixedFederation) works(t *testing.T) {
	t.Helper()
	for _, flow := range f.flows {
		eventually(t, flow.name, flow.try)
	}
	f.east.green(t)
	eventually(t, "plant passes its checks", func() error {
		_, err := f.cp.try("isthmus check >checks; ! grep -Ev '^(ok|Verdict: no problems$|$)' checks")
		return err
	})
}

// rotation sends requests on a fixed schedule in both directions, and repeats every flow, until the root CA is replaced.
func (f *mixedFederation) rotation(t *testing.T) {
	f.web.run(t, `mkfifo /run/load; systemd-run --unit load sh -c 'exec sudo -u www-data echo-server load --rps 20 --for 10m --while-input http://reviews.shop.svc.clusterset.local/ <"$0" >/run/result' /run/load
		systemd-run --unit hold sh -c 'exec sleep infinity >/run/load'`)
	fromPod := f.east.load(t, "reviews", "GET", "http://stock.shop.svc.clusterset.local:8080/", 20)
	done, rounds := make(chan struct{}), 0
	var repeating sync.WaitGroup
	repeating.Go(func() {
		for ; ; rounds++ {
			for _, flow := range f.flows {
				if err := flow.try(); err != nil {
					t.Errorf("during the rotation: %v", err)
				}
			}
			select {
			case <-done:
				return
			default:
			}
		}
	})
	out, err := f.east.tryIsthmus(t, "", "trust", "rotate", "--soak", "5s", "--timeout", "5m", "-o", "json")
	close(done)
	repeating.Wait()
	if err := wants(out, err, `"state":"done"`); err != nil {
		t.Error(err)
	}
	var fromMachine load
	fromMachine.text = f.web.run(t, "systemctl stop hold; while systemctl -q is-active load; do sleep 0.1; done; cat /run/result")
	if err := json.Unmarshal([]byte(fromMachine.text), &fromMachine); err != nil {
		t.Errorf("%q: %v", fromMachine.text, err)
	}
	for direction, l := range map[string]load{"pod to machine": fromPod(), "machine to pod": fromMachine} {
		if t.Logf("figure: %s: %s", direction, l.text); l.Failed > 0 || l.Sent == 0 {
			t.Errorf("%s: %d of %d requests failed", direction, l.Failed, l.Sent)
		}
	}
	t.Logf("figure: %d rounds of %d flows; %s", rounds+1, len(f.flows), out)
	f.works(t)
}

func (f *mixedFederation) denial(t *testing.T) {
	f.east.apply(t, "shop", denyCaller, "APP", "reviews", "CALLER", "plant.mesh.example.com/ns/shop/sa/web")
	f.cp.run(t, "isthmus apply -f - <<EOF"+strings.NewReplacer("APP", "web", "CALLER", "east.mesh.example.com/ns/shop/sa/default").Replace(denyCaller)+"EOF")
	const status = "curl -s -m 5 -o /dev/null -w %{http_code} http://"
	for _, flow := range []flow{
		{"the pod is denied", f.east.inClient, status + "web.shop.svc.clusterset.local/", "403"},
		{"the machine is denied", f.web.as("www-data"), status + "reviews.shop.svc.clusterset.local/", "403"},
		{"another identity of east is allowed", f.vm.as("www-data"), status + "web.shop.svc.clusterset.local/", "200"},
		{"another identity on the same machine is allowed", f.web.as("stock"), status + "reviews.shop.svc.clusterset.local/", "200"},
	} {
		eventually(t, flow.name, flow.try)
	}
}
