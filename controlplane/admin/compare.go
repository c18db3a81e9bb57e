package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/telemetry/event"
	"isthmus.dev/isthmus/controlplane/telemetry/history"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// Kinds of differences, beside those of objects, in their order.
const (
	kindCluster    = "Cluster"
	kindFederation = "Federation"
	kindRoot       = "Root"
	kindService    = "Service"
	kindEndpoints  = "Endpoints"
	kindFinding    = "Finding"
	kindProxy      = "Proxy"
)

// maxDifferences are told of two moments.
const maxDifferences = 5000

// about is a time, 0 for now.
type about int64

func (a about) GetAtUnixMs() int64 { return cmp.Or(int64(a), time.Now().UnixMilli()) }

// Compare tells what is different at one time from how it was at another.
func (s *meshServer) Compare(ctx context.Context, r *adminpb.CompareRequest) (*adminpb.CompareResponse, error) {
	var known [2]*standing
	for i, at := range []int64{r.GetFromUnixMs(), r.GetToUnixMs()} {
		m, err := s.config.moment(about(at))
		if err != nil {
			return nil, err
		}
		if known[i], err = standingOf(m.then); err != nil {
			return nil, err
		}
	}
	remote, missing := s.remoteDifferences(ctx, r)
	out := append(compare(known[0], known[1]), remote...)
	rest := max(0, len(out)-maxDifferences)
	return &adminpb.CompareResponse{Differences: out[:len(out)-rest], Rest: uint32(rest), Missing: missing}, nil
}

// lateStart is how much of a period another member's history may lack, because control planes never start together.
const lateStart = time.Minute

// remoteDifferences returns the changes of other members' routes and policies, and the members that did not report all of theirs.
func (s *meshServer) remoteDifferences(ctx context.Context, r *adminpb.CompareRequest) (out []*adminpb.Difference, missing []string) {
	if s.config.Telemetry.Changes == nil {
		return nil, nil
	}
	request := &adminrpc.ChangesRequest{FromUnixMs: r.GetFromUnixMs(), AtUnixMs: r.GetToUnixMs(), Net: true}
	for _, member := range s.config.Telemetry.Changes(ctx, request) {
		report := member.GetReport()
		if report.GetUntilUnixMs() == 0 || report.GetSinceUnixMs() > r.GetFromUnixMs()+lateStart.Milliseconds() {
			missing = append(missing, member.GetCluster())
		}
		for _, c := range report.GetChanges() {
			d := &adminpb.Difference{Kind: c.GetKind(), Name: pathOf(c.GetNamespace(), cmp.Or(c.GetName(), history.MeshWide))}
			d.Cluster = member.GetCluster()
			d.Before, d.After = objectStates(c.GetAction() != adminrpc.ServiceChange_ADDED, c.GetAction() != adminrpc.ServiceChange_REMOVED,
				c.GetBefore(), c.GetAfter())
			out = append(out, d)
		}
	}
	return out, missing
}

// objectStates describes an object before and after a change, given the summary of an update.
func objectStates(existed, exists bool, before, after string) (string, string) {
	switch {
	case !existed:
		return "", "applied"
	case !exists:
		return "applied", ""
	case before == after:
		return "applied", "applied anew"
	}
	return before, after
}

// standing is what was known at one time.
type standing struct {
	snapshot *world.Snapshot
	taken    time.Time
	clusters *adminpb.ListClustersResponse
	proxies  *adminpb.ProxyStatusResponse
	trust    *adminpb.TrustStatusResponse
}

func standingOf(m *history.Moment) (*standing, error) {
	out := &standing{snapshot: m.Snapshot, taken: m.At}
	var err error
	if out.clusters, err = decoded(m.Clusters, &adminpb.ListClustersResponse{}); err != nil {
		return nil, err
	}
	if out.proxies, err = decoded(m.Proxies, &adminpb.ProxyStatusResponse{}); err != nil {
		return nil, err
	}
	out.trust, err = decoded(m.Trust, &adminpb.TrustStatusResponse{})
	return out, err
}

// thing is what can be another than it was.
type thing struct{ kind, name, cluster string }

// compare is pure. Of the state only that is looked at in which the two differ.
func compare(a, b *standing) []*adminpb.Difference {
	changed := map[mesh.ServiceName]bool{}
	for name := range immutable.Diff(a.snapshot.Services, b.snapshot.Services) {
		changed[name] = true
	}
	for name := range immutable.Diff(a.snapshot.Backends, b.snapshot.Backends) {
		changed[name] = true
	}
	for name := range immutable.Diff(a.snapshot.Imports, b.snapshot.Imports) {
		changed[name] = true
	}
	before, after := a.things(changed), b.things(changed)
	if a.snapshot != b.snapshot {
		a.findings(before)
		b.findings(after)
	}
	for name := range immutable.Diff(a.snapshot.Objects, b.snapshot.Objects) {
		was, is := a.snapshot.Objects.At(name) != nil, b.snapshot.Objects.At(name) != nil
		object := thing{kind: name.Kind, name: pathOf(name.Namespace, name.Name)}
		if name.Kind == config.KindWorkloadEntry || name.Kind == config.KindService && was != is { // told as endpoints, and as a service
			continue
		}
		old, updated := event.Summarize(a.snapshot, b.snapshot, name, false)
		before[object], after[object] = objectStates(was, is, old, updated)
	}
	all := maps.Clone(before)
	maps.Copy(all, after)
	var out []*adminpb.Difference
	for t := range all {
		if before[t] != after[t] {
			out = append(out, &adminpb.Difference{Kind: t.kind, Name: t.name, Cluster: t.cluster, Before: before[t], After: after[t]})
		}
	}
	order := []string{kindCluster, kindFederation, kindRoot, kindService, kindEndpoints}
	rank := func(d *adminpb.Difference) int {
		if i := slices.Index(order, d.GetKind()); i >= 0 {
			return i
		}
		return len(order)
	}
	slices.SortFunc(out, func(x, y *adminpb.Difference) int {
		return cmp.Or(cmp.Compare(rank(x), rank(y)), cmp.Compare(x.GetKind(), y.GetKind()), cmp.Compare(x.GetName(), y.GetName()), cmp.Compare(x.GetCluster(), y.GetCluster()))
	})
	return out
}

// things are what there was, and how it was; of services only some.
func (a *standing) things(of map[mesh.ServiceName]bool) map[thing]string {
	out := map[thing]string{}
	for _, c := range a.clusters.GetClusters() {
		out[thing{kind: kindCluster, name: c.GetName()}] = health.Condition(c.GetState(), c.GetGatewayUp())
		if c.GetDrained() && c.GetState() == "ready" {
			out[thing{kind: kindCluster, name: c.GetName()}] = "drained"
		}
	}
	if t := a.trust; t.GetFederation() != "" {
		out[thing{kind: kindFederation, name: t.GetFederation()}] = fmt.Sprintf("document %d.%d, %s", t.GetTerm(), t.GetSeq(), t.GetPhase())
		for _, r := range t.GetRoots() {
			out[thing{kind: kindRoot, name: r.GetRootId()}] = r.GetState()
		}
	}
	for _, s := range services(a.snapshot, of, a.taken) {
		name := pathOf(s.GetNamespace(), s.GetName())
		out[thing{kind: kindService, name: name}] = "known"
		for _, c := range s.GetClusters() {
			out[thing{kindEndpoints, name, c.GetName()}] = fmt.Sprintf("%d/%d", c.GetHealthy(), c.GetTotal())
		}
	}
	for _, p := range a.proxies.GetProxies() {
		how := "lost"
		if p.GetConnected() {
			how = "connected"
		}
		if p.GetNack() != "" {
			how = "refused: " + p.GetNack()
		}
		out[thing{kind: kindProxy, name: p.GetInstance()}] = how
	}
	return out
}

// findings adds what was wrong.
func (a *standing) findings(to map[thing]string) {
	for _, f := range analyze.All(a.snapshot) {
		of := thing{kind: kindFinding, name: f.Object}
		to[of] = strings.TrimPrefix(to[of]+"; "+f.Code+" "+f.Message, "; ")
	}
}

func pathOf(namespace, name string) string {
	if namespace == "" {
		return name
	}
	return namespace + "/" + name
}
