package explain_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// stretched has a headless Service in east and west. Each db-1 is unready but published, and west's db-2 is not published.
func stretched(t *testing.T) world.Folded {
	db, ip := name("db"), netip.MustParseAddr
	ports := []mesh.Port{{Name: "tcp", Number: 70, TargetPort: 7000, Protocol: mesh.TCP}}
	traits := &mesh.Traits{Headless: true, Ports: []mesh.DeclaredPort{{Name: "tcp", Number: 70, Transport: mesh.TransportTCP}}}
	west := &mesh.ExportedService{Name: db, Ports: ports, Traits: traits, Identities: []string{"shop/db"}, Served: true}
	state, vips := east(t), map[mesh.Host]netip.Addr{db.ClusterSetHost(): ip("240.240.9.9")}
	var listed []mesh.Listed
	for i := range 3 {
		pod, address := fmt.Sprint("db-", i), fmt.Sprint("10.0.1.1", i)
		west.Pods = append(west.Pods, mesh.PodRecord{Hostname: pod, Address: ip(address), Ports: []uint32{7000}, Ready: i < 2, Unready: i == 1})
		vips[db.PodHost("west", pod)] = ip(fmt.Sprint("240.240.9.1", i))
		state = state.Apply(instance(pod, "db", "eu-a", address))
		listed = append(listed, mesh.Listed{Workload: mesh.WorkloadName{Namespace: "shop", Name: pod}, Hostname: pod,
			Address: ip(address), Ports: map[string]uint32{"tcp": 7000}, Ready: true, Unready: i == 1})
	}
	return state.Apply(
		mesh.SetObject{Name: object(config.KindService, "db"), Value: &mesh.Service{
			Name: db, Selector: map[string]string{"app": "db"}, Ports: ports, Listed: true, Headless: true, Traits: traits,
		}},
		mesh.SetObject{Name: object(config.KindServiceExport, "db"), Value: &mesh.Export{}},
		mesh.SetEndpoints{Service: db, Endpoints: listed[:2]}, mesh.SetVIPs{VIPs: vips},
		mesh.SetRemote{Cluster: "west", Catalogue: &mesh.Catalogue{
			Cluster: "west", Reachable: true, Services: map[mesh.ServiceName]*mesh.ExportedService{db: west},
		}},
	)
}

func TestHeadlessNamesLeadToTheirPods(t *testing.T) {
	const set = "db.shop.svc.clusterset.local"
	state := stretched(t)
	for _, c := range []struct {
		host       string
		port       uint32
		pods, step string // pods are CLUSTER/HOSTNAME=HEALTHY
	}{
		{"db-0.db", 0, "east/db-0=true", "10.0.1.10:7000 is a workload's IP address"},
		{"db-1.db.shop", 0, "east/db-1=false", "10.0.1.11:7000"},
		{"DB-1.db.shop.svc.cluster.local.", 7000, "east/db-1=false", "10.0.1.11:7000"},
		{"db", 0, "east/db-0=true east/db-1=false", "10.0.1.10:7000"},
		{"db-1.east." + set, 0, "east/db-1=false", "10.0.1.11:7000"},
		{"db-0.west." + set, 7000, "west/db-0=true", mesh.PodSNI("db-0", 70, set)},
		{"db-1.west." + set, 0, "west/db-1=false", "spiffe://west.demo.isthmus.internal/ns/shop/sa/db"},
		{"db-2.west." + set, 0, "", "which is not ready"},
		{"db-0.west." + set, 81, "", "has no port 81"},
		{set, 0, "east/db-0=true east/db-1=false west/db-0=true west/db-1=false west/db-2=false", "west at 192.0.2.2:15443"},
	} {
		a := ask(t, state, explain.Call{From: "caller.shop", Host: c.host, Port: c.port})
		var pods []string
		for _, s := range a.Shares {
			for _, e := range s.Endpoints {
				pods = append(pods, fmt.Sprintf("%s/%s=%t", s.Cluster, e.Name, e.Healthy))
			}
		}
		forwarded := a.Verdict == explain.Forwarded
		if strings.Join(pods, " ") != c.pods || !a.Chosen || forwarded != (c.pods != "") || !strings.Contains(fmt.Sprint(a.Steps), c.step) {
			t.Errorf("%s:%d: got %+v; want the pods %q and a step with %q", c.host, c.port, a, c.pods, c.step)
		}
	}
}

func TestUnknownPodIsReportedWithTheKnownOnes(t *testing.T) {
	s := stretched(t).Snapshot()
	call := explain.Call{From: "caller.shop", Host: string(name("db").PodHost("north", "db-0"))}
	_, err := explain.Explain(explain.Mesh{Snapshot: s, Plan: lazyPlan(s)}, call)
	if hint.CodeOf(err) != explain.CodeNoHost || !strings.Contains(hint.Of(err), "db-0.west.db") {
		t.Errorf("got %v, with the hint %q", err, hint.Of(err))
	}
}
