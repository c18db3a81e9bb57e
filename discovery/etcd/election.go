package etcd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/limits"
)

// ReplicasPrefix starts every key that only a control plane with replicas has.
const ReplicasPrefix = prefix + "replicas/"

const (
	electionAt      = ReplicasPrefix + "election" // /<lease>: the candidate's name
	namesAt         = ReplicasPrefix + "names/"   // <name>: ElectionConfig.Owner, with the candidate's lease
	announcementKey = ReplicasPrefix + "announcement"
)

// resignTimeout limits the revocation of a lease at exit. The lease expires anyway.
const resignTimeout = 2 * time.Second

// fullPause separates two campaigns while etcd is at its quota.
const fullPause = time.Second

// ElectionConfig describes a candidate.
type ElectionConfig struct {
	Client *clientv3.Client
	// Name is unique among the running replicas.
	Name string
	// Owner is the same after a restart, and no two running processes have it. A lease with this Name and Owner is
	// therefore that of a dead process.
	Owner string
	// TTL is how long after the leader's last renewal the next one is elected, in whole seconds; 0 means 10 s.
	TTL time.Duration
	Log *slog.Logger
}

// Election is one replica's part in the leader election. Only Stalled may be called concurrently with other methods.
type Election struct {
	config ElectionConfig
	lease  clientv3.LeaseID // NoLease while it has none
	full   atomic.Bool      // etcd's quota ended the last campaign, and no later one has got a lease
}

// JoinElection claims the replica's name. The error has the code replica_name_taken if a running replica has it.
// Call Lead next, or Close. While etcd is at its quota, the claim is left to Lead, so that the replica can follow.
func JoinElection(ctx context.Context, c ElectionConfig) (*Election, error) {
	c.TTL = orDefault(c.TTL, 10*time.Second)
	e := &Election{config: c}
	if err := e.join(ctx, true); err != nil && !errors.Is(err, rpctypes.ErrNoSpace) {
		e.Close()
		return nil, explain(fmt.Errorf("join the leader election: %w", err))
	}
	return e, nil
}

// Close resigns, and releases the name.
func (e *Election) Close() {
	if e.lease == clientv3.NoLease {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), resignTimeout)
	defer cancel()
	if err := e.revoke(ctx, e.lease); err != nil {
		e.config.Log.Warn("cannot revoke this replica's lease in etcd, so the other replicas wait until it expires", "err", err)
	}
	e.lease = clientv3.NoLease
}

func (e *Election) revoke(ctx context.Context, lease clientv3.LeaseID) error {
	return retry(ctx, func(ctx context.Context) error {
		if _, err := e.config.Client.Revoke(ctx, lease); !errors.Is(err, rpctypes.ErrLeaseNotFound) {
			return err
		}
		return nil
	})
}

// join gets a lease and attaches the name to it. At a start, it revokes the lease of this replica's previous process.
func (e *Election) join(ctx context.Context, start bool) error {
	client, key := e.config.Client, namesAt+e.config.Name
	for {
		var claimed *clientv3.TxnResponse
		err := retry(ctx, func(ctx context.Context) (err error) {
			if e.lease == clientv3.NoLease {
				granted, err := client.Grant(ctx, int64(e.config.TTL/time.Second))
				if err != nil {
					return err
				}
				e.lease = granted.ID
			}
			claimed, err = client.Txn(ctx).If(clientv3.Compare(clientv3.CreateRevision(key), "=", 0)).
				Then(clientv3.OpPut(key, e.config.Owner, clientv3.WithLease(e.lease))).Else(clientv3.OpGet(key)).Commit()
			return err
		})
		if errors.Is(err, rpctypes.ErrLeaseNotFound) {
			e.lease = clientv3.NoLease
			continue
		} else if err != nil || claimed.Succeeded {
			return err
		}
		switch holder := claimed.Responses[0].GetResponseRange().Kvs[0]; {
		case clientv3.LeaseID(holder.Lease) == e.lease:
			return nil
		case start && string(holder.Value) == e.config.Owner:
			err = e.revoke(ctx, clientv3.LeaseID(holder.Lease))
		default:
			err = e.awaitExpiry(ctx, clientv3.LeaseID(holder.Lease))
		}
		if err != nil {
			return err
		}
	}
}

const codeNameTaken = "replica_name_taken"

// awaitExpiry waits until another process's lease on this replica's name has expired. It fails if the lease is being renewed.
func (e *Election) awaitExpiry(ctx context.Context, lease clientv3.LeaseID) error {
	e.config.Log.Info("another process has registered this replica's name, waiting for its lease to expire", "name", e.config.Name)
	// A new raft leader extends every lease, so the wait is longer than one TTL.
	for end := time.Now().Add(e.config.TTL * 3 / 2); ctx.Err() == nil; backoff.Sleep(ctx, retryPause) {
		var left *clientv3.LeaseTimeToLiveResponse
		err := retry(ctx, func(ctx context.Context) (err error) {
			left, err = e.config.Client.TimeToLive(ctx, lease)
			return err
		})
		if err != nil || left.TTL < 0 {
			return err
		}
		if time.Now().After(end) && time.Duration(left.TTL+1)*time.Second > e.config.TTL*3/4 {
			return hint.Wrap(hint.Code(fmt.Errorf("another running replica has the address %s", e.config.Name), codeNameTaken),
				"give each replica its own --replica-listen address, or stop the other one")
		}
	}
	return ctx.Err()
}

// Lead campaigns, also through outages of etcd, until this replica is the leader. It then calls lead, and resigns when that returns.
// If the term ends first, it cancels lead's context and returns an error with the code not_leader.
func (e *Election) Lead(ctx context.Context, lead func(context.Context, *Term) error) error {
	defer e.Close()
	for failing := false; ctx.Err() == nil; backoff.Sleep(ctx, retryPause) {
		elected, err := e.attempt(ctx, lead)
		if elected || hint.CodeOf(err) == codeNameTaken {
			return err
		}
		if errors.Is(err, rpctypes.ErrNoSpace) {
			if !e.full.Swap(true) {
				e.config.Log.Error("etcd is at its quota, so this replica cannot become the leader", "hint", limits.ExternalEtcd.Fix)
			}
			e.Close() // it must not look like a leader to the others
			backoff.Sleep(ctx, fullPause)
			continue
		}
		if !failing && ctx.Err() == nil {
			e.config.Log.Warn("the leader election was interrupted, retrying", "err", err)
		}
		failing = unavailable(err)
	}
	return nil
}

// Stalled returns an error with the code registry_full while there is no leader because etcd is at its quota.
func (e *Election) Stalled(ctx context.Context) error {
	if !e.full.Load() {
		return nil
	}
	candidates, err := get(ctx, e.config.Client, electionAt+"/", clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil || candidates.Count > 0 {
		return err
	}
	return hint.Wrap(hint.Code(errors.New("etcd is at its quota, so no leader can be elected"), "registry_full"), limits.ExternalEtcd.Fix)
}

// attempt campaigns once. A candidate keeps its place in the queue for as long as its lease lasts.
func (e *Election) attempt(ctx context.Context, lead func(context.Context, *Term) error) (elected bool, err error) {
	if err := e.join(ctx, false); err != nil {
		return false, err
	}
	e.full.Store(false)
	// The lease is renewed until lead has returned, because a leader writes while it shuts down.
	renewing, stop := context.WithCancel(context.WithoutCancel(ctx))
	ctx, end := context.WithCancelCause(ctx)
	var background sync.WaitGroup
	defer func() { stop(); end(nil); background.Wait() }()
	background.Go(func() { e.renew(renewing, end) })
	term, err := e.campaign(ctx, end)
	if err != nil {
		return false, err
	}
	background.Go(func() { term.watch(ctx) })
	e.config.Log.Info("this replica is now the leader", "name", e.config.Name)
	err = lead(ctx, term)
	if lost := context.Cause(ctx); errors.Is(lost, ErrNotLeader) {
		return true, lost
	}
	return true, err
}

// renew renews the lease until ctx ends or etcd reports that it has expired. A concurrency.Session would give up after one
// TTL without a quorum, although etcd then extends all leases; and it would stay with a member that hangs.
func (e *Election) renew(ctx context.Context, expired context.CancelCauseFunc) {
	for ; ctx.Err() == nil; backoff.Sleep(ctx, e.config.TTL/10) {
		attempt, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), e.config.TTL/4)
		_, err := e.config.Client.KeepAliveOnce(attempt, e.lease)
		if cancel(); errors.Is(err, rpctypes.ErrLeaseNotFound) {
			expired(notLeader("its lease in etcd has expired"))
			return
		}
	}
}

func (e *Election) campaign(ctx context.Context, end context.CancelCauseFunc) (*Term, error) {
	// A cancelled campaign resigns with its client's context, which would block for as long as etcd is down.
	client := clientv3.NewCtxClient(ctx)
	client.KV, client.Lease, client.Watcher = e.config.Client.KV, e.config.Client.Lease, e.config.Client.Watcher
	session, err := concurrency.NewSession(client, concurrency.WithLease(e.lease))
	if err != nil {
		return nil, err
	}
	session.Orphan()
	election := concurrency.NewElection(session, electionAt)
	if err := election.Campaign(clientv3.WithRequireLeader(ctx), e.config.Name); err != nil {
		return nil, err
	}
	// Campaign waits only for the earlier candidates, even if this one's key is gone.
	term := &Term{client: e.config.Client, key: election.Key(), revision: election.Rev(), end: end}
	// A replica cannot return to following once it leads, so it leads only if it can write.
	return term, term.checkWritable(ctx)
}
