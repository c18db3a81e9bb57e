package history

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/telemetry/event"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

const (
	deny    = "{action: DENY, rules: [{to: [{operation: {paths: [/admin]}}]}]}"
	timeout = "{hosts: [reviews], http: [{timeout: 1s, route: [{destination: {host: reviews}}]}]}"
)

var (
	reviews = &adminrpc.ChangesRequest{Namespace: "shop", Name: "reviews"}
	groups  = map[string]string{
		"Service": "v1", "ServiceExport": "multicluster.x-k8s.io/v1alpha1", "ObserverGrant": "isthmus.dev/v1alpha1",
		"VirtualService":      "networking.istio.io/v1",
		"AuthorizationPolicy": "security.istio.io/v1", "PeerAuthentication": "security.istio.io/v1",
	}
)

// cluster is east, which exports shop/reviews. Each update is one second after the previous one.
type cluster struct {
	ChangeReporter
	t      *testing.T
	folded world.Folded
	now    time.Time
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, now: time.Now().Add(-10 * time.Minute).Truncate(time.Second)}
	c.ChangeReporter = ChangeReporter{
		Snapshot: func() *world.Snapshot { return c.folded.Snapshot() }, History: &History{}, DashboardURL: "https://east.test",
	}
	trust := &mesh.Trust{Federation: "fed.test", Self: "east"}
	for _, name := range []mesh.ClusterName{"east", "west", "north"} {
		trust.Members = append(trust.Members, mesh.Member{Name: name, Region: "eu", Namespaces: []string{"*"}})
	}
	updates := []mesh.Update{
		mesh.SetTrust{Trust: trust}, changedPod(1, "v1"), c.object("ServiceExport", "shop/reviews", "{}"),
		c.object("Service", "shop/reviews", "{selector: {app: reviews}, ports: [{name: http, port: 80}]}"),
	}
	for _, source := range mesh.Sources {
		updates = append(updates, mesh.Synced{Source: source})
	}
	c.update(updates...)
	return c
}

func (c *cluster) update(updates ...mesh.Update) {
	c.folded, c.now = c.folded.Apply(updates...), c.now.Add(time.Second)
	c.History.Add(Moment{At: c.now, Snapshot: c.Snapshot()})
}

func (c *cluster) object(kind, id, spec string) mesh.Update {
	c.t.Helper()
	namespace, name, _ := strings.Cut(id, "/")
	text := fmt.Sprintf("apiVersion: %s\nkind: %s\nmetadata: {name: %s, namespace: %s}\n", groups[kind], kind, name, namespace)
	if spec != "{}" {
		text += "spec: " + spec
	}
	objects, findings := config.Decode([]config.File{{Name: "test", Data: []byte(text)}}, "")
	if config.HasError(findings) {
		c.t.Fatalf("%+v\n%s", findings, text)
	}
	value, findings := config.Compile(objects[0])
	return mesh.SetObject{Name: objects[0].ID(), Value: value, Findings: findings}
}

func (c *cluster) apply(kind, id, spec string) { c.update(c.object(kind, id, spec)) }

func (c *cluster) grantWest() {
	c.apply("ObserverGrant", "isthmus-system/west", "{clusters: [west], namespaces: [shop]}")
}

func changedPod(n byte, version string) mesh.Update {
	return mesh.SetWorkload{Workload: &mesh.Workload{
		Name: mesh.WorkloadName{Namespace: "shop", Name: fmt.Sprint("reviews-", n)}, ServiceAccount: "reviews", Ready: true,
		Address: netip.AddrFrom4([4]byte{10, 0, 0, n}), Labels: map[string]string{"app": "reviews", "version": version},
	}}
}

func lines(r *adminrpc.ChangeReport) (out []string) {
	for _, c := range r.GetChanges() {
		out = append(out, fmt.Sprintf("%s %s %s/%s", c.GetAction(), c.GetKind(), c.GetNamespace(), c.GetName()))
	}
	return out
}

func TestReportListsOnlyTheGrantedChangesOfTheService(t *testing.T) {
	c := newCluster(t)
	c.grantWest()
	c.apply("VirtualService", "shop/slow", timeout)
	first := c.now
	c.apply("VirtualService", "shop/slow", strings.Replace(timeout, "1s", "2s", 1))
	c.apply("VirtualService", "shop/other", strings.ReplaceAll(timeout, "reviews", "ratings"))
	c.apply("VirtualService", "bank/client", strings.ReplaceAll(timeout, "reviews", "reviews.shop.svc.cluster.local"))
	c.apply("AuthorizationPolicy", "shop/other", "{selector: {matchLabels: {app: ratings}}}")
	c.apply("AuthorizationPolicy", "isthmus-system/all", deny)
	c.update(changedPod(2, "v2"))
	c.update(changedPod(3, "v2")) // scaling is no rollout
	c.update(mesh.DeleteWorkload{Name: mesh.WorkloadName{Namespace: "shop", Name: "reviews-1"}})
	c.update(mesh.SetObject{Name: mesh.ObjectName{Kind: "VirtualService", Namespace: "shop", Name: "slow"}})
	want := []string{
		"REMOVED VirtualService shop/slow", "REMOVED Workload shop/reviews-v1", "ADDED Workload shop/reviews-v2",
		"ADDED AuthorizationPolicy /", "UPDATED VirtualService shop/slow", "ADDED VirtualService shop/slow",
	}
	if got := lines(c.For("west", reviews)); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	then := c.For("west", &adminrpc.ChangesRequest{Namespace: "shop", Name: "reviews", AtUnixMs: first.UnixMilli()})
	if got := lines(then); !slices.Equal(got, want[5:]) || then.GetChanges()[0].GetUnixMs() != first.UnixMilli() {
		t.Errorf("at the time of the first change: %v", then)
	}
	if r := c.For("north", reviews); r.GetGranted() || len(r.GetChanges()) > 0 || r.GetMtls() != 0 || r.GetRoutes() == 0 ||
		r.GetDashboardUrl() == "" {
		t.Errorf("an importer without a grant got %v, want only the link and the hashes of routes and policies", r)
	}
	c.update(mesh.SetObject{Name: mesh.ObjectName{Kind: "ServiceExport", Namespace: "shop", Name: "reviews"}})
	if r := c.For("north", reviews); proto.Size(r) != 0 {
		t.Errorf("a member without an export or a grant got %v", r)
	}
}

func TestOtherMembersGetGrantedChangesWithWeightsOnly(t *testing.T) {
	const split = "{hosts: [reviews], http: [{timeout: %ds, " +
		"route: [{destination: {host: a}, weight: %d}, {destination: {host: b}, weight: %d}]}]}"
	c := newCluster(t)
	c.grantWest()
	c.apply("VirtualService", "shop/split", fmt.Sprintf(split, 1, 100, 0))
	from := c.now.UnixMilli()
	c.apply("VirtualService", "shop/split", fmt.Sprintf(split, 2, 90, 10))
	c.apply("VirtualService", "shop/split", fmt.Sprintf(split, 3, 50, 50))
	c.apply("AuthorizationPolicy", "bank/hidden", deny)
	c.apply("AuthorizationPolicy", "isthmus-system/all", deny)

	net := c.For("west", &adminrpc.ChangesRequest{FromUnixMs: from, Net: true})
	if got, want := lines(net), []string{"ADDED AuthorizationPolicy /", "UPDATED VirtualService shop/split"}; !slices.Equal(got, want) {
		t.Fatalf("got %q, want %q", got, want)
	}
	if got := net.GetChanges()[1]; got.GetBefore() != "http[0].route weights: 100/0" || got.GetAfter() != "http[0].route weights: 50/50" {
		t.Errorf("got %v, want the weights and no timeout", got)
	}
	if r := c.For("north", &adminrpc.ChangesRequest{}); proto.Size(r) != 0 {
		t.Errorf("a member without a grant got %v", r)
	}

	ask := func(_ context.Context, _ []mesh.ClusterName, q *adminrpc.ChangesRequest) map[mesh.ClusterName]*adminrpc.ChangeReport {
		r := c.For("west", q)
		for _, kind := range []string{"Service", "Cluster"} { // a member may report only routes and policies
			r.Changes = append(r.Changes, &adminrpc.ServiceChange{UnixMs: c.now.UnixMilli(), Action: adminrpc.ServiceChange_REMOVED, Kind: kind})
		}
		return map[mesh.ClusterName]*adminrpc.ChangeReport{"east": r}
	}
	events := event.NewRing(time.Now())
	for range 2 { // the second round finds nothing new
		from = ChangeCollector{Ask: ask}.record(t.Context(), events, "east", from)
	}
	got := events.After(0)
	if len(got) != 3 || !strings.HasSuffix(got[0].Message, "90/10") || got[2].Object.Name != MeshWide || !got[2].Last.Equal(c.now) {
		t.Errorf("got the events %+v, want two updates and the policy, at their own times", got)
	}
}

func TestFullReportCoversAShorterPeriod(t *testing.T) {
	c := newCluster(t)
	c.grantWest()
	for i := range 2 * maxChanges {
		c.apply("VirtualService", "shop/slow", strings.Replace(timeout, "1s", fmt.Sprint(i+1, "s"), 1))
	}
	r := c.For("west", reviews)
	if len(r.GetChanges()) != maxChanges || r.GetSinceUnixMs() != r.GetChanges()[maxChanges-1].GetUnixMs() {
		t.Errorf("got %v, want %d changes and the time of the oldest", r, maxChanges)
	}
}

func TestEachHashFollowsItsOwnConfiguration(t *testing.T) {
	hashes := func(kind, id, spec string) [3]uint32 {
		c := newCluster(t)
		c.grantWest()
		c.apply(kind, id, spec)
		r := c.For("west", reviews)
		return [3]uint32{r.GetRoutes(), r.GetMtls(), r.GetPolicies()}
	}
	base := hashes("AuthorizationPolicy", "bank/unrelated", deny)
	for i, o := range [][2]string{
		{"VirtualService", timeout}, {"PeerAuthentication", "{mtls: {mode: PERMISSIVE}}"}, {"AuthorizationPolicy", deny},
	} {
		got := hashes(o[0], "shop/a", o[1])
		for k := range got {
			if (got[k] != base[k]) != (k == i) {
				t.Errorf("a %s changed the hashes from %v to %v, want only number %d changed", o[0], base, got, i)
			}
		}
		if renamed := hashes(o[0], "shop/b", o[1]); renamed != got {
			t.Errorf("the name of a %s changed the hashes from %v to %v", o[0], got, renamed)
		}
	}
}

func TestDashboardURLIsAnHTTPOrigin(t *testing.T) {
	for text, want := range map[string]string{
		"https://mesh.test/": "https://mesh.test", "HTTP://[fd00::1]:8080": "http://[fd00::1]:8080",
		"javascript:void(0)": "", "//mesh.test": "", "https://user@mesh.test": "", "https://mesh.test/ui": "", "https://mesh.test\n": "",
		"https://mesh\u202e.test": "", "https://" + strings.Repeat("a", maxURL): "",
	} {
		if got, err := ParseDashboardURL(text); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: got %q, %v, want %q", text, got, err, want)
		}
	}
}

func TestCollectDropsMalformedPartsOfAReport(t *testing.T) {
	now, added := time.Now().UnixMilli(), adminrpc.ServiceChange_ADDED
	report := &adminrpc.ChangeReport{Granted: true, Routes: 7, SinceUnixMs: -1, DashboardUrl: "ftp://west.test"}
	report.Changes = []*adminrpc.ServiceChange{
		{UnixMs: now, Action: added, Name: "two words"}, {UnixMs: 1 << 62, Action: added}, {UnixMs: now, Action: 9},
	}
	for range 2 * maxChanges {
		report.Changes = append(report.Changes, &adminrpc.ServiceChange{UnixMs: now, Action: added, Kind: "Workload", Name: "a"})
	}
	ask := func(context.Context, []mesh.ClusterName, *adminrpc.ChangesRequest) map[mesh.ClusterName]*adminrpc.ChangeReport {
		return map[mesh.ClusterName]*adminrpc.ChangeReport{"west": report} // north does not respond
	}
	got := ChangeCollector{ChangeReporter: newCluster(t).ChangeReporter, Ask: ask}.Collect(t.Context(), reviews).GetClusters()
	if len(got) != 2 || got[0].GetReport().GetRoutes() != 1 {
		t.Fatalf("got %v, want east with the first variant, and west", got)
	}
	west := got[1].GetReport() // it is no exporter, so it is not compared
	if len(west.GetChanges()) != maxChanges-3 || west.GetDashboardUrl() != "" || west.GetSinceUnixMs() != 0 || west.GetRoutes() != 0 {
		t.Errorf("got %v", west)
	}
}
