package clusterdrain

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

var (
	web = mesh.ServiceName{Namespace: "shop", Name: "web"} // exported by all three clusters
	db  = mesh.ServiceName{Namespace: "shop", Name: "db"}  // TCP, exported only by east
)

// east is the leader of cluster east and its federation: north is in its region, and west is not.
type east struct {
	state    world.Folded
	metrics  *telemetry.Store
	previews map[mesh.ClusterName]*peerrpc.PreviewDrainResponse
	log      []audit.Action
}

func newEast(t *testing.T, yaml string) *east {
	t.Helper()
	trust := &mesh.Trust{Federation: "mesh.test", Self: "east", AnchorPEM: []byte("anchor\n")}
	ports := map[mesh.ServiceName][]mesh.Port{
		web: {{Name: "http", Number: 80, TargetPort: 80, Protocol: mesh.HTTP}},
		db:  {{Name: "tcp", Number: 90, TargetPort: 90, Protocol: mesh.TCP}},
	}
	updates := []mesh.Update{mesh.SetTrust{Trust: trust}}
	for _, m := range []mesh.Member{{Name: "east", Region: "eu"}, {Name: "north", Region: "eu"}, {Name: "west", Region: "us"}} {
		m.Namespaces, m.Gateways = []string{"*"}, []mesh.Gateway{{Address: netip.MustParseAddrPort("192.0.2.1:15443")}}
		if trust.Members = append(trust.Members, m); m.Name != "east" {
			slots := []mesh.Slot{{Healthy: 1, Total: 1}}
			exported := &mesh.ExportedService{Name: web, Ports: ports[web], Identities: []string{"shop/web"}, Slots: slots}
			services := map[mesh.ServiceName]*mesh.ExportedService{web: exported}
			updates = append(updates, mesh.SetRemote{Cluster: m.Name, Catalogue: &mesh.Catalogue{Cluster: m.Name, Services: services}})
		}
	}
	for i, name := range []mesh.ServiceName{web, db} {
		labels := map[string]string{"app": name.Name}
		object := func(kind string) mesh.ObjectName {
			return mesh.ObjectName{Kind: kind, Namespace: "shop", Name: name.Name}
		}
		updates = append(updates,
			mesh.SetObject{Name: object(config.KindService), Value: &mesh.Service{Name: name, Ports: ports[name], Selector: labels}},
			mesh.SetObject{Name: object(config.KindServiceExport), Value: &mesh.Export{}},
			mesh.SetWorkload{Workload: &mesh.Workload{
				Name: mesh.WorkloadName(name), ServiceAccount: name.Name, Address: netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}),
				Labels: labels, Ready: true,
			}})
	}
	objects, findings := config.Decode([]config.File{{Name: "rules.yaml", Data: []byte(yaml)}}, "shop")
	vips, err := allocate.Addresses(nil, []mesh.Host{web.LocalHost(), web.ClusterSetHost(), db.LocalHost(), db.ClusterSetHost()})
	if err != nil || yaml != "" && config.HasError(findings) {
		t.Fatal(err, findings)
	}
	for _, o := range objects {
		value, _ := config.Compile(o)
		updates = append(updates, mesh.SetObject{Name: o.ID(), Value: value})
	}
	return &east{
		state:   world.Folded{}.Apply(append(updates, mesh.SetVIPs{VIPs: vips})...),
		metrics: telemetry.New(func() mesh.ClusterName { return "east" }),
	}
}

func (e *east) previewer() Previewer {
	return Previewer{Folded: func() world.Folded { return e.state }, Plan: func() build.Plan { return build.New(translate.Options{}) }}
}

func (e *east) open(t *testing.T, dir string, declared bool) *Controller {
	t.Helper()
	if err := os.MkdirAll(filepath.Join(dir, "federation"), 0o700); err != nil { // the membership has made it
		t.Fatal(err)
	}
	c, err := Open(t.Context(), Config{
		Dir: dir, Declared: declared, Previewer: e.previewer(), Federation: e, Window: e.metrics.Window,
		Send: func(_ context.Context, updates ...mesh.Update) error {
			e.state = e.state.Apply(updates...)
			return nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func (e *east) DrainAcknowledged(mesh.ServiceName, bool) (map[mesh.ClusterName]bool, time.Duration) {
	return map[mesh.ClusterName]bool{"north": false}, 0
}

func (e *east) PreviewDrain(context.Context, mesh.ServiceName) map[mesh.ClusterName]*peerrpc.PreviewDrainResponse {
	return e.previews
}

func (e *east) Record(_ context.Context, entry audit.Entry) error {
	e.log = append(e.log, entry.Action)
	return nil
}

func TestFlagAndCommandDrainIndependently(t *testing.T) {
	e, dir := newEast(t, ""), t.TempDir()
	for i, step := range []struct {
		declared  bool   // each step is a new leader
		command   string // drain, undrain or none
		want      bool
		wantError string
	}{
		{true, "", true, ""},
		{true, "drain", true, ""},
		{true, "undrain", true, "drain_declared"},
		{false, "", false, ""},
		{false, "undrain", false, ""},
		{false, "drain", true, ""},
		{false, "drain", true, ""},
		{true, "", true, ""},
		{false, "", true, ""},
		{false, "undrain", false, ""},
		{false, "", false, ""},
	} {
		var err error
		if c := e.open(t, dir, step.declared); step.command != "" {
			err = c.Set(t.Context(), step.command == "drain")
		}
		s := e.state.Snapshot()
		if s.Drained != step.want || s.Imports.At(web).Exporter("east").Drained != step.want || (len(Checks(s)) > 0) != step.want ||
			hint.CodeOf(err) != step.wantError || (err == nil) != (step.wantError == "") {
			t.Fatalf("step %d, %+v: drained is %t, and the error is %v", i, step, s.Drained, err)
		}
	}
	if want := []audit.Action{audit.Drained, audit.Undrained}; !slices.Equal(e.log, want) {
		t.Errorf("the audit log has %v, want %v", e.log, want)
	}
	e.state = e.state.Apply(mesh.SetTrust{})
	if err := e.open(t, dir, false).Set(t.Context(), true); hint.CodeOf(err) != "alone" {
		t.Errorf("a cluster in no federation: %v", err)
	}
}

func routes(annotations, http string) string {
	return `
apiVersion: networking.istio.io/v1
kind: DestinationRule
metadata: {name: web}
spec:
  host: web.shop.svc.clusterset.local
  subsets:
  - {name: east, labels: {topology.istio.io/cluster: east}}
  - {name: west, labels: {topology.istio.io/cluster: west}}
---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: web, annotations: {` + annotations + `}}
spec:
  hosts: [web.shop.svc.clusterset.local]
  http: [` + strings.ReplaceAll(http, "HOST", "host: web.shop.svc.clusterset.local") + `]`
}

func TestPreviewFollowsEveryRoute(t *testing.T) {
	const split = "{route: [{destination: {HOST, subset: east}, weight: 90}, {destination: {HOST, subset: west}, weight: 10}]}"
	const byPath = "{match: [{uri: {prefix: /a}}], route: [{destination: {HOST, subset: east}}]}, {route: [{destination: {HOST}}]}"
	for _, c := range []struct {
		why, yaml string
		drained   mesh.ClusterName
		host      mesh.Host
		want      string
	}{
		{"the region comes next", "", "east", web.ClusterSetHost(), "[north] "},
		{"another cluster is drained", "", "north", web.ClusterSetHost(), "[east] "},
		{"only this cluster exports it", "", "east", db.ClusterSetHost(), "[] no-other-exporter"},
		{"the local name", "", "east", web.LocalHost(), "[] not-global"},
		{"a split fails over", routes("", split), "east", web.ClusterSetHost(), "[west] "},
		{"a split without failover", routes(`isthmus.dev/failover: "false"`, split), "east", web.ClusterSetHost(), "[] pinned"},
		{"one path is pinned", routes("", byPath), "east", web.ClusterSetHost(), "[north] pinned"},
	} {
		outcomes, err := newEast(t, c.yaml).previewer().outcomes(c.drained, mesh.ServiceName{})
		if got := fmt.Sprint(outcomes[c.host].to, " ", outcomes[c.host].stays); err != nil || got != c.want {
			t.Errorf("%s: got %q, %v; want %q", c.why, got, err, c.want)
		}
	}
}

func TestSessionThroughGatewayCountsOnce(t *testing.T) {
	e := newEast(t, "")
	series := traffic.Series{Reporter: traffic.Destination, Source: traffic.Party{Cluster: "west"},
		Service: db.LocalHost(), Protocol: mesh.TCP}
	e.metrics.Add(time.Now(), "east", series, traffic.Counts{Opened: 7})
	status, err := e.open(t, t.TempDir(), true).Status(t.Context(), mesh.ServiceName{}, map[stat.Service]uint64{stat.Service(db): 7})
	if got, want := fmt.Sprint(status.GetSessions()), "map[db.shop.svc.clusterset.local:7]"; err != nil || got != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

func TestStatusSortsArrivingTraffic(t *testing.T) {
	e := newEast(t, "")
	e.previews = map[mesh.ClusterName]*peerrpc.PreviewDrainResponse{"west": {Services: []*peerrpc.DrainedService{
		{Namespace: "shop", Name: "web", To: []string{"west", "no member"}, Stays: "a later release's reason"},
		{Namespace: "shop", Name: "not-exported"},
	}}}
	arrive := func(from mesh.ClusterName, account string, host mesh.Host, counts traffic.Counts) {
		client := traffic.Party{Cluster: from, Principal: "spiffe://" + string(from) + ".mesh.test/ns/" + account}
		series := traffic.Series{Reporter: traffic.Destination, Source: client, Service: host, Protocol: mesh.HTTP}
		if counts.Buckets[0] = counts.Requests; counts.Opened > 0 {
			series.Protocol = mesh.TCP
		}
		e.metrics.Add(time.Now(), "east", series, counts)
	}
	arrive("west", "shop/sa/a", web.ClusterSetHost(), traffic.Counts{Requests: 500})
	arrive("north", "shop/sa/a", web.ClusterSetHost(), traffic.Counts{Requests: 400})
	arrive("north", "isthmus-system/sa/isthmus-edge", web.ClusterSetHost(), traffic.Counts{Requests: 300})
	arrive("east", "shop/sa/a", web.LocalHost(), traffic.Counts{Requests: 200})
	arrive("east", "shop/sa/a", db.LocalHost(), traffic.Counts{Opened: 5, Closed: 3})
	open := map[stat.Service]uint64{stat.Service(web): 9, stat.Service(db): 7}
	status, err := e.open(t, t.TempDir(), true).Status(t.Context(), mesh.ServiceName{}, open)
	if err != nil {
		t.Fatal(err)
	}
	got := []string{
		fmt.Sprint("pending ", status.Pending, ", unreachable ", status.Unreachable, ", assumed ", status.Assumed),
		fmt.Sprint(status.Sessions),
	}
	for _, f := range status.Flows {
		got = append(got, fmt.Sprintf("%s from %s, busy %t: %v %s", f.Host, f.From, f.PerSecond > 0, f.To, f.Stays))
	}
	want := []string{
		"pending [north], unreachable [west], assumed [north]",
		"map[db.shop.svc.cluster.local:2 db.shop.svc.clusterset.local:7]",
		"web.shop.svc.clusterset.local from west, busy true: [west] pinned",
		"web.shop.svc.clusterset.local from north, busy true: [] ",
		"web.shop.svc.clusterset.local from north, busy true: [] no-sidecar",
		"web.shop.svc.cluster.local from east, busy true: [] not-global",
		"db.shop.svc.cluster.local from east, busy true: [] no-other-exporter",
		"db.shop.svc.clusterset.local from east, busy false: [] no-other-exporter",
		"web.shop.svc.clusterset.local from east, busy false: [north] ",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}
