package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// stateBlocked is the state of a member that this cluster has nothing to do with.
const stateBlocked = "blocked"

// lookAgain is the pause between two looks at who still trusts a cluster.
const lookAgain = 50 * time.Millisecond

// EvictCluster evicts a member, and waits until everybody denies it. For a cluster that is already evicted, it does what is left.
func (o *Membership) EvictCluster(ctx context.Context, r *adminpb.EvictClusterRequest) (*adminpb.EvictClusterResponse, error) {
	e, err := o.membership.BeginEviction(audit.UserFrom(ctx), mesh.ClusterName(r.GetCluster()), r.GetReason())
	if err == nil && r.GetShown() {
		err = o.membership.PassphraseShown()
	}
	if err != nil {
		return nil, err
	}
	name := e.Burnt.Name
	out := &adminpb.EvictClusterResponse{Seq: e.Seq, BurntUntilUnix: e.Burnt.Until.Unix(), RootIds: rootNames(e.Burnt.Roots)}
	hadRootKey := slices.Contains(o.membership.FormerAuthorities(), name)
	// Its copy opens with the old passphrase, and with the next root's key it would be of use.
	out.RecoveryPassphrase, err = o.membership.ReplaceUnknownPassphrase(audit.UserFrom(ctx))
	if err != nil {
		out.Warnings = append(out.Warnings, fmt.Sprintf("%s holds a copy of the recovery file, and creating a new recovery file failed: %v; run isthmus trust authority recovery", name, err))
	} else if out.RecoveryPassphrase != "" && !hadRootKey {
		out.Warnings = append(out.Warnings, fmt.Sprintf("%s holds a copy of the old recovery file, which gives the root CA key to anyone with its passphrase; if the passphrase may be compromised, run isthmus trust rotate --force --deadline 5m", name))
	}
	if out.RecoveryPassphrase != "" && r.GetShowFirst() {
		out.Unfinished = true
		return out, nil
	}
	shown := func() {
		if out.RecoveryPassphrase == "" || ctx.Err() != nil {
			return
		}
		if err := o.membership.PassphraseShown(); err != nil {
			o.Log.Error("cannot record that the passphrase was shown; the next backup creates another", "err", err)
		}
	}
	defer shown()
	// After the renewal, or the cluster's recovery secret would open the file with the new root CA key.
	if hadRootKey && (!e.Repeated || r.GetShown()) {
		o.Peers.AwaitHolders(ctx)
		shown() // no rotation starts with an unknown passphrase
		out.Warnings = append(out.Warnings, o.forceRotation(ctx, name))
	}
	version := document.Version{Term: o.membership.Roster().Current().Version.Term, Seq: e.Seq}
	out.TrustedBy = settled(ctx, r.GetWaitMs(), func() []*adminpb.StillTrusting { return o.trusting(version) })
	return out, nil
}

// forceRotation replaces the root CA whose key an evicted cluster has had, and describes the outcome. The schedule repeats
// an attempt that fails.
func (o *Membership) forceRotation(ctx context.Context, evicted mesh.ClusterName) string {
	exposed := membership.Exposure{Cluster: evicted, Root: true}
	if err := (scheduled{Trust{Core: o.Peers}}).Force(ctx); err != nil {
		return fmt.Sprintf("%s; the forced rotation starts as soon as it can: %v; %s", exposed, err, cmp.Or(hint.Of(err), "see isthmus check"))
	}
	return fmt.Sprintf("%s, so the root CA is being replaced as by isthmus trust rotate --force --deadline 5m; "+
		"if the key is external, revoke that cluster's access to the key store; to watch: isthmus trust status -w", exposed)
}

// BlockCluster ends this cluster's dealings with another, or takes them up again.
func (o *Membership) BlockCluster(ctx context.Context, r *adminpb.BlockClusterRequest) (*adminpb.BlockClusterResponse, error) {
	name := mesh.ClusterName(r.GetCluster())
	if r.GetUnblock() {
		err := o.membership.Unblock(name)
		if err == nil {
			err = o.Peers.Record(ctx, audit.Entry{Action: audit.Unblocked, Object: r.GetCluster()})
		}
		return &adminpb.BlockClusterResponse{}, err
	}
	if err := o.Peers.Record(ctx, audit.Entry{Action: audit.Blocked, Object: r.GetCluster()}); err != nil {
		return nil, err
	}
	if err := o.membership.Block(name); err != nil {
		return nil, err
	}
	out := &adminpb.BlockClusterResponse{Blocked: true}
	if d := o.membership.Roster().Current(); d != nil && d.Authority().Name == name {
		out.Warnings = append(out.Warnings, fmt.Sprintf("%s is the authority cluster: while it is blocked, this cluster cannot leave the federation or renew its intermediate CA, which expires at %s; "+
			"this cluster still receives the authority cluster's changes through the other members, and applies them", name, o.membership.Issuer().Certificate.NotAfter.UTC().Format(time.RFC3339)))
	}
	out.TrustedBy = settled(ctx, r.GetWaitMs(), o.outdated)
	return out, nil
}

// GrantNamespaces lets a member export from more namespaces, or from fewer.
func (o *Membership) GrantNamespaces(ctx context.Context, r *adminpb.GrantNamespacesRequest) (*adminpb.GrantNamespacesResponse, error) {
	now, err := o.membership.GrantAs(audit.UserFrom(ctx), mesh.ClusterName(r.GetCluster()), r.GetNamespaces(), r.GetTakeBack())
	return &adminpb.GrantNamespacesResponse{Namespaces: now}, err
}

// settled looks until nobody is left, or the time is over, and gives who is left.
func settled(ctx context.Context, waitMs int64, look func() []*adminpb.StillTrusting) []*adminpb.StillTrusting {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(waitMs)*time.Millisecond)
	defer cancel()
	for {
		left := look()
		if len(left) == 0 || ctx.Err() != nil {
			return left
		}
		backoff.Sleep(ctx, lookAgain)
	}
}

// trusting are those who may take for members whom the document v has removed: clusters that have not reported on it or a
// newer one, and of the others proxies.
func (o *Membership) trusting(v document.Version) []*adminpb.StillTrusting {
	out, reports := o.outdated(), o.Peers.Reports()
	self, _ := o.membership.Self()
	for _, m := range o.membership.Roster().Current().Members {
		said := reports[m.Name].Report
		switch {
		case m.Name == self:
		case said == nil || said.Document.Compare(v) < 0:
			out = append(out, &adminpb.StillTrusting{Cluster: string(m.Name)})
		default:
			out = append(out, still(m.Name, said.Proxies.Outdated)...)
		}
	}
	return out
}

// outdated are this cluster's proxies whose Envoys may verify by members that are none any more, or are blocked.
func (o *Membership) outdated() []*adminpb.StillTrusting {
	self, _ := o.membership.Self()
	return still(self, o.Progress().Outdated)
}

func still(cluster mesh.ClusterName, proxies []string) []*adminpb.StillTrusting {
	var out []*adminpb.StillTrusting
	for _, p := range proxies {
		out = append(out, &adminpb.StillTrusting{Cluster: string(cluster), Proxy: p})
	}
	return out
}
