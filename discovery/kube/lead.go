package kube

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	coordination "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/client-go/util/retry"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"isthmus.dev/isthmus/mesh"
)

// leaseName is the Lease whose holder speaks for the cluster.
const leaseName = "isthmus-controlplane"

const (
	// The timings of the election are those of Kubernetes' own controllers. Followers serve proxies while there is no leader.
	leaseLife, leaseRenew, leaseRetry = 15 * time.Second, 10 * time.Second, 2 * time.Second
	// releaseTimeout limits the release of the lease at shutdown.
	releaseTimeout = 3 * time.Second
	// maxGaps is how many API server outages in a row extend the lease of a holder that does not renew it. Without a limit, an API server
	// that keeps failing would prevent failover.
	maxGaps = 3
)

// SuccessionWithin is how long a leader may take to be replaced. A follower's pause is up to 2.2 times leaseRetry, and passes twice:
// until it sees the last renewal, and until it sees that the lease has expired.
const SuccessionWithin = leaseLife + 5*leaseRetry

// ErrSucceeded is of a leader in whose place another one speaks.
var ErrSucceeded = errors.New("another control plane replica is now the leader")

// Lead waits until this process, which calls itself name, speaks for the cluster, then runs lead. It returns when that has ended: by itself, with
// ctx, or because another process speaks now. While the API server is away nobody else can, so the leader goes on.
func (c *Client) Lead(ctx context.Context, name string, log *slog.Logger, lead func(context.Context) error) error {
	leases, err := coordination.NewForConfig(c.server.Connection)
	if err != nil {
		return fmt.Errorf("connect to %s: %w", c.server.Connection.Host, err)
	}
	lock := &lease{
		LeaseLock: &resourcelock.LeaseLock{
			LeaseMeta: metav1.ObjectMeta{Namespace: mesh.SystemNamespace, Name: leaseName}, Client: leases, LockConfig: resourcelock.ResourceLockConfig{Identity: name},
		},
		won: make(chan struct{}), lost: make(chan struct{}),
	}
	// With ReleaseOnCancel, client-go would release the lease whenever renewals fail for leaseRenew, although the leader continues.
	elector, err := leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
		Lock: lock, LeaseDuration: leaseLife, RenewDeadline: leaseRenew, RetryPeriod: leaseRetry,
		Callbacks: leaderelection.LeaderCallbacks{OnStartedLeading: func(context.Context) {}, OnStoppedLeading: func() {}},
	})
	if err != nil {
		return fmt.Errorf("join the leader election: %w", err)
	}
	electing, stop := context.WithCancel(context.WithoutCancel(ctx)) // the lease is given back when lead has ended, not before
	var running sync.WaitGroup
	running.Go(func() {
		for electing.Err() == nil {
			elector.Run(electing) // it ends when the lease cannot be renewed for a while
		}
		if closed(lock.won) && !closed(lock.lost) {
			lock.release(context.WithoutCancel(ctx), log)
		}
	})
	defer running.Wait()
	defer stop()
	select {
	case <-lock.won:
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		return nil
	}
	log.Info("this control plane is now the leader")
	leading, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- lead(leading) }()
	select {
	case err := <-done:
		return err
	case <-lock.lost:
		cancel()
		return errors.Join(ErrSucceeded, <-done)
	}
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// lease reports when this replica has won it, and when another has taken it since. The elector's goroutine owns its fields.
type lease struct {
	*resourcelock.LeaseLock
	won, lost chan struct{}

	record []byte // as it was last read
	failed bool   // a request has failed since then
	gaps   int    // the outages since record changed
}

// Get reads the lease. An outage that this replica has seen has probably kept the holder from renewing too, so the holder then gets
// leaseLife from the end of the outage: client-go restarts its clock when the returned bytes change.
func (l *lease) Get(ctx context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	if closed(l.lost) {
		return nil, nil, ErrSucceeded
	}
	ctx, cancel := context.WithTimeout(ctx, leaseRenew)
	defer cancel()
	begin := time.Now()
	record, raw, err := l.LeaseLock.Get(ctx)
	if err != nil {
		l.failed = true
		return nil, nil, err
	}
	// A lease without a holder was released by a replica that led in between, so this replica's state is outdated.
	if closed(l.won) && record.HolderIdentity != l.Identity() {
		close(l.lost)
		return nil, nil, ErrSucceeded
	}
	if !bytes.Equal(raw, l.record) {
		l.gaps = 0
	}
	if l.failed || time.Since(begin) > leaseRetry {
		l.gaps = min(l.gaps+1, maxGaps)
	}
	l.record, l.failed = raw, false
	return record, append(slices.Clip(raw), byte(l.gaps)), nil
}

func (l *lease) Create(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	return l.write(ctx, l.LeaseLock.Create, record)
}

func (l *lease) Update(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	return l.write(ctx, l.LeaseLock.Update, record)
}

func (l *lease) write(ctx context.Context, send func(context.Context, resourcelock.LeaderElectionRecord) error, record resourcelock.LeaderElectionRecord) error {
	if closed(l.lost) {
		return ErrSucceeded
	}
	ctx, cancel := context.WithTimeout(ctx, leaseRenew)
	defer cancel()
	err := send(ctx, record)
	if err == nil && !closed(l.won) {
		close(l.won)
	}
	l.failed = l.failed || err != nil && !apierrors.IsConflict(err)
	return err
}

// release lets a follower take over at its next attempt, if this replica still holds the lease. The elector must have ended.
func (l *lease) release(ctx context.Context, log *slog.Logger) {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	// A renewal that was cancelled can still arrive, and causes a conflict.
	err := retry.RetryOnConflict(retry.DefaultRetry, func() error {
		record, _, err := l.LeaseLock.Get(ctx)
		if err != nil || record.HolderIdentity != l.Identity() {
			return err
		}
		record.HolderIdentity, record.LeaseDurationSeconds = "", 1
		return l.LeaseLock.Update(ctx, *record)
	})
	if err != nil {
		log.Warn("cannot release the leader lease; a follower takes over when it expires", "err", err)
	}
}
