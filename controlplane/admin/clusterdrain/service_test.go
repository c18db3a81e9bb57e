package clusterdrain

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

func (e *east) serviceStatus(t *testing.T, service mesh.ServiceName) *adminrpc.DrainStatusResponse {
	t.Helper()
	status, err := e.open(t, t.TempDir(), false).Status(t.Context(), service, map[stat.Service]uint64{stat.Service(db): 7})
	if err != nil {
		t.Fatal(err)
	}
	return status
}

func export(name, annotations string) string {
	return fmt.Sprintf("---\n{apiVersion: multicluster.x-k8s.io/v1beta1, kind: ServiceExport, metadata: {name: %s, annotations: {%s}}}\n",
		name, annotations)
}

func TestAnnotationDrainsOnlyItsService(t *testing.T) {
	e := newEast(t, export("web", `isthmus.dev/drain: "true"`))
	for name, want := range map[mesh.ServiceName]bool{web: true, db: false} {
		got := e.state.Snapshot().Imports.At(name).Exporter("east").Drained
		if got != want || e.serviceStatus(t, name).GetDrained() != want {
			t.Errorf("%s: drained is not %t", name, want)
		}
	}
	_, err := e.open(t, t.TempDir(), false).Status(t.Context(), mesh.ServiceName{Namespace: "shop", Name: "other"}, nil)
	if hint.CodeOf(err) != "not_exported" {
		t.Errorf("a service without an export: %v", err)
	}
}

func TestServiceStatusKnowsWhoCannotMove(t *testing.T) {
	e := newEast(t, "")
	// West has release 0.8.0, and north does not respond.
	e.previews = map[mesh.ClusterName]*peerrpc.PreviewDrainResponse{
		"west": {Services: []*peerrpc.DrainedService{{Namespace: "shop", Name: "web", To: []string{"west"}}}},
	}
	arrive := func(ago time.Duration, from mesh.ClusterName, host mesh.Host) {
		client := traffic.Party{Cluster: from, Principal: "spiffe://" + string(from) + ".mesh.test/ns/shop/sa/a"}
		counts := traffic.Counts{Requests: 5}
		counts.Buckets[0] = counts.Requests
		e.metrics.Add(time.Now().Add(-ago), "east",
			traffic.Series{Reporter: traffic.Destination, Source: client, Service: host, Protocol: mesh.HTTP}, counts)
	}
	arrive(time.Minute, "east", web.LocalHost())
	arrive(0, "west", web.ClusterSetHost())
	arrive(0, "east", db.LocalHost())
	status := e.serviceStatus(t, web)
	got := []string{fmt.Sprint(status.GetSessions())}
	for _, f := range status.GetFlows() {
		got = append(got, fmt.Sprintf("%s from %s, busy %t, recent %t: %v %s", f.Host, f.From, f.PerSecond > 0, f.Recent, f.To, f.Stays))
	}
	want := []string{
		"map[]",
		"web.shop.svc.clusterset.local from west, busy true, recent true: [] old-release",
		"web.shop.svc.cluster.local from east, busy false, recent true: [] not-global",
		"web.shop.svc.clusterset.local from east, busy false, recent false: [north] ",
		"web.shop.svc.clusterset.local from north, busy false, recent false: [] no-report",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}

func TestServiceStatusDescribesTheExport(t *testing.T) {
	const service = "---\n{apiVersion: v1, kind: Service, metadata: {name: %s, annotations: {%s}}, " +
		"spec: {selector: {app: web}, ports: [{name: http, port: 80}]}}\n"
	e := newEast(t, fmt.Sprintf(service, "web", `isthmus.dev/global: "true"`)+fmt.Sprintf(service, "admin", ""))
	if got := e.serviceStatus(t, web).GetService(); got.LastExporter || !got.Global || fmt.Sprint(got.SharesPodsWith) != "[admin]" {
		t.Errorf("web: %v", got)
	}
	if got := e.serviceStatus(t, db).GetService(); !got.LastExporter || got.Global || len(got.SharesPodsWith) > 0 {
		t.Errorf("db: %v", got)
	}
	e.previews = map[mesh.ClusterName]*peerrpc.PreviewDrainResponse{
		"west": {ForService: true, Services: []*peerrpc.DrainedService{{Namespace: "shop", Name: "db", To: []string{"north"}}}},
	}
	if e.serviceStatus(t, db).GetService().GetLastExporter() {
		t.Error("east is the last exporter of db, although west imports it from north")
	}
}

func TestPreviewForAPeerHasOnlyItsService(t *testing.T) {
	for service, want := range map[mesh.ServiceName]int{web: 1, db: 0} {
		preview, err := newEast(t, "").previewer().For("north", service)
		if err != nil || !preview.GetForService() || len(preview.GetServices()) != want {
			t.Errorf("%s: %v, %v", service, preview, err)
		}
	}
}

func TestPolicyGapsBetweenExporters(t *testing.T) {
	policy := func(metadata, spec string) string {
		const format = "---\n{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {%s}, spec: {%s}}\n"
		return fmt.Sprintf(format, metadata, spec)
	}
	from := func(source string) string { return "rules: [{from: [{source: {" + source + "}}]}]" }
	allow, deny := policy("name: allow", from("namespaces: [shop]")), policy("name: deny", "action: DENY, "+from("namespaces: [lab]"))
	meshWide := policy("name: all, namespace: isthmus-system", "action: DENY, "+from("ipBlocks: [192.0.2.0/24]"))
	denyIn := func(cluster string) string {
		return policy("name: deny", "action: DENY, "+from("principals: ["+cluster+".mesh.test/ns/shop/sa/a]"))
	}
	const inEast, inWest = "in east by AuthorizationPolicy shop/%s but not in west", "in west by AuthorizationPolicy shop/%s but not in east"
	for _, c := range []struct {
		why, east, west string
		scaledToZero    bool // in west
		want            string
	}{
		{why: "no policies"},
		{why: "only here", east: allow, want: fmt.Sprintf(inEast, "allow")},
		{why: "only there", west: allow, want: fmt.Sprintf(inWest, "allow")},
		{why: "a waiver", east: allow + export("web", `isthmus.dev/waive-policy-gap: "true"`)},
		{why: "no pods there", east: allow, scaledToZero: true},
		{why: "identical, for each cluster's own clients", east: allow, west: allow},
		{why: "identical, on addresses", east: meshWide, west: meshWide},
		{why: "identical, about a client here", east: denyIn("east"), west: denyIn("east")},
		{why: "identical, about a client there", east: denyIn("west"), west: denyIn("west")},
		{why: "under another name", east: deny, west: strings.Replace(deny, "name: deny", "name: other", 1)},
		{why: "an ALLOW beside a mesh-wide policy", east: meshWide + allow, west: meshWide, want: fmt.Sprintf(inEast, "allow")},
		{why: "a DENY beside a mesh-wide policy", east: meshWide, west: meshWide + deny, want: fmt.Sprintf(inWest, "deny")},
		{why: "a DENY of a client there", east: denyIn("west"), want: fmt.Sprintf(inEast, "deny")},
		{why: "it allows everything", east: policy("name: allow", "rules: [{}]")},
		{why: "everything is allowed there", east: allow, west: policy("name: allow", "rules: [{}]"), want: fmt.Sprintf(inEast, "allow")},
		{why: "a dry run", east: policy(`name: allow, annotations: {istio.io/dry-run: "true"}`, from("namespaces: [shop]"))},
	} {
		e, west := newEast(t, c.east), newEast(t, c.west)
		trust := *west.state.Snapshot().Trust
		trust.Self = "west"
		exported := *e.state.Snapshot().Remote.At("west").Services[web]
		exported.Admission = west.state.Apply(mesh.SetTrust{Trust: &trust}).Snapshot().Admissions.At(web).Public("west.mesh.test")
		if c.scaledToZero {
			exported.Slots = []mesh.Slot{{}}
		}
		catalogue := &mesh.Catalogue{Cluster: "west", Services: map[mesh.ServiceName]*mesh.ExportedService{web: &exported}}
		e.state = e.state.Apply(mesh.SetRemote{Cluster: "north"}, mesh.SetRemote{Cluster: "west", Catalogue: catalogue})
		var got string
		for _, f := range analyze.PolicyGaps(e.state.Snapshot(), web) {
			got += strings.TrimPrefix(f.Message, "shop/web is restricted ")
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.why, got, c.want)
		}
		if lost := e.serviceStatus(t, web).GetService().GetLostPolicies(); (len(lost) > 0) != strings.HasPrefix(c.want, "in east") {
			t.Errorf("%s: a drain loses %q", c.why, lost)
		}
	}
}

func TestPreviewOfOneServiceTranslatesNoOther(t *testing.T) {
	allocations := func(others int) float64 {
		var documents strings.Builder
		for i := range others {
			fmt.Fprintf(&documents, "---\n{apiVersion: v1, kind: Service, metadata: {name: s%d}, spec: {ports: [{port: 80}]}}\n", i)
		}
		e := newEast(t, documents.String())
		p, plan := e.previewer(), build.New(translate.Options{}).WithAllHosts(false).Step(e.state.Snapshot())
		p.Plan = func() build.Plan { return plan }
		return testing.AllocsPerRun(1, func() {
			if got, err := p.outcomes("east", web); err != nil || len(got[web.ClusterSetHost()].to) == 0 {
				t.Errorf("beside %d Services, got %v and the error %v; want that the traffic moves", others, got, err)
			}
		})
	}
	if few, many := allocations(1), allocations(100); many > 1.2*few {
		t.Errorf("the preview makes %.0f allocations beside 1 Service, and %.0f beside 100", few, many)
	}
}
