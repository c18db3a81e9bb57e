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

	"github.com/go-logr/logr"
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

// Times of the election. Shorter ones notice a dead leader sooner, and write more: the holder writes once each leaseRetry.
const (
	leaseLife  = 4 * time.Second
	leaseRenew = 3 * time.Second
	leaseRetry = 1500 * time.Millisecond
	// leaseLook is the pause of who stands by, and only reads. With client-go's jitter it is up to 2.2 times as long, and is lost twice: until the
	// last renewal is seen, and until its end is.
	leaseLook = 400 * time.Millisecond
	// leaseLongest is what a holder is given whose writes take long: on a machine that has too much to do another one would lead no better, and all
	// proxies would connect anew.
	leaseLongest = 15 * time.Second
	// maxGaps is how many API server outages in a row extend the lease of a holder that does not renew it. Without a limit, an API server
	// that keeps failing would prevent failover.
	maxGaps = 3
)

// ErrSucceeded is of a leader in whose place another one speaks.
var ErrSucceeded = errors.New("another control plane replica is now the leader")

// Lead waits until this process, which calls itself name, speaks for the cluster, then runs lead. It returns when that has ended: by itself, with
// ctx, or because another process speaks now. While the API server is away nobody else can, so the leader goes on.
func (c *Client) Lead(ctx context.Context, name string, log *slog.Logger, lead func(context.Context) error) error {
	leases, err := coordination.NewForConfig(c.connection)
	if err != nil {
		return fmt.Errorf("connect to %s: %w", c.connection.Host, err)
	}
	lock := &lease{
		LeaseLock: &resourcelock.LeaseLock{
			LeaseMeta: metav1.ObjectMeta{Namespace: mesh.SystemNamespace, Name: leaseName}, Client: leases, LockConfig: resourcelock.ResourceLockConfig{Identity: name},
		},
		seen: func(string) {},
	}
	standing, won := context.WithCancel(ctx)
	defer won()
	standby, errStandby := lock.elector(leaseLook, won)
	holder, errHolder := lock.elector(leaseRetry, func() {})
	if err := errors.Join(errStandby, errHolder); err != nil {
		return fmt.Errorf("join the leader election: %w", err)
	}
	// Winning cancels the standby's first renewal, which client-go would log as an error.
	quiet := logr.FromSlogHandler(untilDone{log.Handler(), standing.Done()})
	if standby.Run(logr.NewContext(standing, quiet)); standby.IsLeader() {
		defer lock.release(context.WithoutCancel(ctx), log)
	}
	if ctx.Err() != nil {
		return nil
	}
	succeeded := make(chan struct{})
	var end sync.Once
	lock.seen = func(holder string) {
		if holder != name && holder != "" {
			end.Do(func() { close(succeeded) })
		}
	}
	electing, stop := context.WithCancel(context.WithoutCancel(ctx)) // the lease is given back when lead has ended, not before
	var running sync.WaitGroup
	running.Go(func() {
		for electing.Err() == nil {
			holder.Run(electing) // it ends when the lease cannot be renewed for a while
		}
	})
	defer running.Wait()
	defer stop()
	log.Info("this control plane is now the leader")
	leading, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- lead(leading) }()
	select {
	case err := <-done:
		return err
	case <-succeeded:
		cancel()
		return errors.Join(ErrSucceeded, <-done)
	}
}

// untilDone is a log handler that drops records once done is closed.
type untilDone struct {
	slog.Handler
	done <-chan struct{}
}

func (h untilDone) Handle(ctx context.Context, r slog.Record) error {
	select {
	case <-h.done:
		return nil
	default:
		return h.Handler.Handle(ctx, r)
	}
}

// lease tells who holds it whenever it is read. It lasts the longer, the longer it takes to write it.
type lease struct {
	*resourcelock.LeaseLock
	seen func(holder string)
	took time.Duration // by the last writes

	record []byte // as it was last read
	failed bool   // a request has failed since then
	gaps   int    // the outages since record changed
}

// elector tries to acquire or renew the lease after each pause, and calls won when it holds it. It does not release the lease: client-go
// would do so whenever renewals fail for leaseRenew, although the leader continues.
func (l *lease) elector(pause time.Duration, won func()) (*leaderelection.LeaderElector, error) {
	return leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
		Lock: l, LeaseDuration: leaseLife, RenewDeadline: leaseRenew, RetryPeriod: pause,
		Callbacks: leaderelection.LeaderCallbacks{OnStartedLeading: func(context.Context) { won() }, OnStoppedLeading: func() {}},
	})
}

// Get reads the lease. An outage that this replica has seen has probably kept the holder from renewing too, so the holder then gets
// leaseLongest from the end of the outage. client-go restarts its clock when the returned bytes change.
func (l *lease) Get(ctx context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	ctx, cancel := context.WithTimeout(ctx, leaseLongest)
	defer cancel()
	begin := time.Now()
	record, raw, err := l.LeaseLock.Get(ctx)
	if err != nil {
		l.failed = true
		return nil, nil, err
	}
	l.seen(record.HolderIdentity)
	if !bytes.Equal(raw, l.record) {
		l.gaps = 0
	}
	if l.failed || time.Since(begin) > leaseRetry {
		l.gaps = min(l.gaps+1, maxGaps)
	}
	l.record, l.failed = raw, false
	if l.gaps > 0 {
		record.LeaseDurationSeconds = int(leaseLongest / time.Second)
	}
	return record, append(slices.Clip(raw), byte(l.gaps)), nil
}

func (l *lease) Update(ctx context.Context, record resourcelock.LeaderElectionRecord) error {
	ctx, cancel := context.WithTimeout(ctx, leaseLongest)
	defer cancel()
	record.LeaseDurationSeconds = int(lifeOf(l.took) / time.Second)
	begin := time.Now()
	err := l.LeaseLock.Update(ctx, record)
	l.took = max(time.Since(begin), l.took*3/4)
	l.failed = l.failed || err != nil && !apierrors.IsConflict(err)
	return err
}

// release lets a standby take over at once, if this replica still holds the lease. The electors must have ended.
func (l *lease) release(ctx context.Context, log *slog.Logger) {
	ctx, cancel := context.WithTimeout(ctx, leaseRenew)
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
		log.Warn("cannot release the leader lease; a standby takes over when it expires", "err", err)
	}
}

// lifeOf is how long a lease lasts whose writes take so long: the holder has time for some tries.
func lifeOf(took time.Duration) time.Duration { return min(max(leaseLife, 10*took), leaseLongest) }
