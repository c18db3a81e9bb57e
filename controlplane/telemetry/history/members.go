package history

import (
	"cmp"
	"context"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/telemetry/event"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/mesh"
)

// This file collects the changes of other members' routes and policies, for comparisons and events.

// MeshWide replaces the name of another member's object in a root namespace that no grant covers.
const MeshWide = "(mesh-wide)"

const followEvery = 5 * time.Second

// Members lists every other member. The report is nil for one that is unreachable.
func (c ChangeCollector) Members(ctx context.Context, q *adminrpc.ChangesRequest) (out []*adminrpc.ClusterChanges) {
	all, reachable := c.others()
	reports := c.Ask(ctx, reachable, q)
	for _, member := range all {
		out = append(out, &adminrpc.ClusterChanges{Cluster: string(member), Report: sanitize(reports[member], q, time.Now())})
	}
	return out
}

func (c ChangeCollector) others() (all, reachable []mesh.ClusterName) {
	s := c.Snapshot()
	if s.Trust == nil {
		return nil, nil
	}
	for _, m := range s.Trust.Members {
		if m.Name == s.Trust.Self {
			continue
		}
		all = append(all, m.Name)
		if catalogue := s.Remote.At(m.Name); catalogue != nil && catalogue.Reachable {
			reachable = append(reachable, m.Name)
		}
	}
	return all, reachable
}

// Follow records other members' changes as events until ctx ends.
func (c ChangeCollector) Follow(ctx context.Context, events *event.Ring) error {
	started, recorded := time.Now().UnixMilli(), map[mesh.ClusterName]int64{}
	for backoff.Sleep(ctx, followEvery) {
		_, reachable := c.others()
		for _, member := range reachable {
			recorded[member] = c.record(ctx, events, member, cmp.Or(recorded[member], started))
		}
	}
	return nil
}

// record adds a member's changes after a time of its clock, and returns the time up to which they are now recorded.
func (c ChangeCollector) record(ctx context.Context, events *event.Ring, member mesh.ClusterName, from int64) int64 {
	q, now := &adminrpc.ChangesRequest{FromUnixMs: from}, time.Now()
	report := sanitize(c.Ask(ctx, []mesh.ClusterName{member}, q)[member], q, now)
	for _, change := range slices.Backward(report.GetChanges()) {
		if change.GetUnixMs() <= from || change.GetUnixMs() > report.GetUntilUnixMs() { // its second is not over: the next report has it
			continue
		}
		if kind, known := config.KindNamed(change.GetKind()); !known || kind.Name != change.GetKind() || kind.Name == config.KindService {
			continue // pages derive the state of clusters and services from their events
		}
		e := event.Event{
			Type: event.Normal, Reason: event.Applied, Cluster: member, Other: true, Message: "created and applied",
			Object: mesh.ObjectName{Kind: change.GetKind(), Namespace: change.GetNamespace(), Name: cmp.Or(change.GetName(), MeshWide)},
		}
		if action := change.GetAction(); action == adminrpc.ServiceChange_REMOVED {
			e.Reason, e.Message = event.Deleted, "deleted"
		} else if action == adminrpc.ServiceChange_UPDATED {
			e.Message = event.Updated(change.GetBefore(), change.GetAfter())
		}
		events.Add(time.UnixMilli(min(change.GetUnixMs(), now.UnixMilli())), e)
	}
	return cmp.Or(report.GetUntilUnixMs(), from)
}
