package etcd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"isthmus.dev/isthmus/mesh/limits"
)

// upkeepEvery is how soon the space of deleted objects returns without a write. upkeepTimeout limits one pass.
const upkeepEvery, upkeepTimeout = 5 * time.Second, time.Minute

// upkeep keeps the embedded server below its quota. etcd itself compacts only by count or age, never shrinks its
// file, and stores its NOSPACE alarm until a client clears it.
//
// Each time the data has grown by a step, upkeep drops the history from before the previous step. Recent versions
// therefore remain for watches and for undo. A crowded database retains no history.
type upkeep struct {
	server *Server
	log    *slog.Logger
	// step is a sixteenth of the quota. crowded is below the size at which machines get a warning.
	step, crowded int64
	next          atomic.Int64       // the bytes in use at which the next step is complete
	requests      chan chan struct{} // each is closed after a pass
	stop          context.CancelFunc
	stopped       chan struct{}

	// Owned by run.
	stepped, compacted, defragmented int64 // the revisions at which each last happened
	failing                          bool
}

// startUpkeep returns after the first pass, so that a directory that was left full accepts writes.
func (s *Server) startUpkeep(ctx context.Context, log *slog.Logger) {
	quota := s.etcd.Config().QuotaBackendBytes
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	s.upkeep = &upkeep{
		server: s, log: log, step: quota / 16, crowded: quota / 8 * 5,
		requests: make(chan chan struct{}), stop: stop, stopped: make(chan struct{}),
	}
	go s.upkeep.run(running)
	s.upkeep.makeRoom(ctx)
}

// makeRoom precedes a write, and waits for a pass if one is due. A timer alone could be outrun.
func (u *upkeep) makeRoom(ctx context.Context) {
	if u.inUse() < u.next.Load() && !u.alarmed() {
		return
	}
	done := make(chan struct{})
	for requests := u.requests; ; requests = nil {
		select {
		case requests <- done:
			continue
		case <-done:
		case <-u.stopped:
		case <-u.server.Failed():
		case <-ctx.Done():
		}
		return
	}
}

func (u *upkeep) close() {
	u.stop()
	select {
	case <-u.stopped:
	case <-u.server.Failed(): // a failed etcd may never return from a call
	}
}

func (u *upkeep) run(ctx context.Context) {
	defer close(u.stopped)
	for ticks := time.Tick(upkeepEvery); ; {
		done := make(chan struct{})
		select {
		case <-ctx.Done():
			return
		case <-ticks:
		case done = <-u.requests:
		}
		err := u.pass(ctx)
		if err != nil && !u.failing && ctx.Err() == nil {
			u.log.Warn("cannot free space in the embedded etcd, retrying", "err", err)
		}
		u.failing = err != nil
		close(done)
	}
}

func (u *upkeep) pass(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, upkeepTimeout)
	defer cancel()
	server, alarmed := u.server.etcd.Server, u.alarmed()
	revision, stepped := server.KV().Rev(), u.inUse() >= u.next.Load()
	var before int64
	if alarmed || u.inUse() > u.crowded {
		before = revision
	} else if stepped {
		before = u.stepped
	}
	if err := u.compact(ctx, before); err != nil {
		return err
	}
	// With the alarm only deletions change the revision, and they may have emptied no whole page.
	size := server.Backend().Size()
	if alarmed && revision > u.defragmented || size > u.crowded && size-u.inUse() > 2*u.step {
		if err := u.defragment(); err != nil {
			return err
		}
		u.defragmented = revision
	}
	if next := u.inUse() + u.step; stepped || next < u.next.Load() {
		u.next.Store(next)
	}
	if stepped {
		u.stepped = revision
	}
	if !alarmed || server.Backend().Size() > u.server.etcd.Config().QuotaBackendBytes-u.step/4 {
		return nil
	}
	alarm := &clientv3.AlarmMember{MemberID: uint64(server.MemberID()), Alarm: etcdserverpb.AlarmType_NOSPACE}
	if _, err := u.server.client.AlarmDisarm(ctx, alarm); err != nil {
		return fmt.Errorf("clear the alarm: %w", err)
	}
	u.log.Info("the embedded etcd was full, and accepts writes again", "bytes", server.Backend().Size())
	return nil
}

// compact drops the history before a revision.
func (u *upkeep) compact(ctx context.Context, revision int64) error {
	if revision <= u.compacted {
		return nil
	}
	_, err := u.server.client.Compact(ctx, revision, clientv3.WithCompactPhysical())
	if err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
		return fmt.Errorf("compact: %w", err)
	}
	u.compacted = revision
	for range 2 { // bbolt counts a page as free two commits after its release
		u.server.etcd.Server.Backend().ForceCommit()
	}
	return nil
}

// defragment replaces the database with a copy that has no free pages. Requests wait meanwhile.
func (u *upkeep) defragment() error {
	free, _, err := diskOf(u.server.dir)
	if err != nil {
		return err
	}
	if needed := u.inUse() + reserveBytes; free < needed {
		return fmt.Errorf("defragment: the disk of %s has %d MiB free, and %d MiB are needed", u.server.dir, free>>20, needed>>20)
	}
	if err := u.server.etcd.Server.Defragment(); err != nil {
		return fmt.Errorf("defragment: %w", err)
	}
	return nil
}

func (u *upkeep) inUse() int64 { return u.server.etcd.Server.Backend().SizeInUse() }

func (u *upkeep) alarmed() bool {
	return slices.ContainsFunc(u.server.etcd.Server.Alarms(), func(a *etcdserverpb.AlarmMember) bool {
		return a.GetAlarm() == etcdserverpb.AlarmType_NOSPACE
	})
}

// Limits returns the use of the quota. Free pages do not count, because the server reclaims them.
func (s *Server) Limits() []limits.Reading {
	quota, used := s.etcd.Config().QuotaBackendBytes, s.upkeep.inUse()
	if s.upkeep.alarmed() {
		used = quota
	}
	return []limits.Reading{limits.EmbeddedEtcd.Of("", used, quota)}
}
