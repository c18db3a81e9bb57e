package standalone

import (
	"context"
	"fmt"
	"path/filepath"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/platform/backup"
	"isthmus.dev/isthmus/discovery/etcd"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/trust/store"
)

// leader implements platform.Cluster for the replica that leads. Its data directory is a working copy of the state in etcd.
type leader struct {
	*cluster // its registry is fenced
	term     *etcd.Term
	files    keeper
	leaders  *store.Dir
	revision uint64
	copies   *platform.Copies
}

// Open implements platform.Replica. The first leader moves the state of its data directory into etcd.
func (r *replica) Open(ctx context.Context) (platform.Cluster, error) {
	l := &leader{term: r.term, cluster: &cluster{Config: r.Config, state: r.state, objects: r.term.Store(), restored: r.restored, external: r.external}}
	if err := l.objects.CheckFormat(ctx); err != nil {
		return nil, err
	}
	record, usage, err := l.checkOrigin(ctx)
	if err != nil {
		return nil, err
	}
	state, err := l.term.OpenState(ctx, l.Dir)
	if err != nil {
		return nil, err
	}
	l.files = keeper{State: state, root: l.Dir}
	if usage.State == "" {
		if err := l.finishRestore(ctx); err != nil {
			return nil, fmt.Errorf("finish the restore of %s: %w", l.Dir, err)
		}
		if usage.State, err = l.migrate(ctx, record); err != nil {
			return nil, fmt.Errorf("move the state of %s into etcd: %w", l.Dir, err)
		}
	}
	record.State, record.Moving = usage.State, false
	err = record.write(l.Dir)
	if err == nil {
		err = l.objects.ClaimFormat(ctx) // after the state exists: before that, it would tell other replicas that the registry was in use
	}
	if err == nil {
		err = l.files.checkOut()
	}
	if err == nil {
		l.leaders, err = store.OpenKept(filepath.Join(l.Dir, leadersDir), l.files)
	}
	if err == nil {
		l.revision, err = platform.Succeed(l.leaders)
	}
	if err == nil {
		l.copies, err = platform.RestoreCopies(l.Dir, state)
	}
	if err != nil {
		return nil, err
	}
	return l, nil
}

func (l *leader) Settings() platform.Settings {
	s := l.cluster.Settings()
	s.Keeper, s.Announce, s.InheritedLedger, s.Backup = l.files, l.term.Announce, true, l.backUp
	s.Revision, s.Advanced = l.revision, func(to uint64) error { return platform.Advance(l.leaders, to) }
	return s
}

func (l *leader) Parts(cp platform.ControlPlane) []platform.Part {
	return append(l.cluster.Parts(cp), platform.LeaderOnly(l.files.Run), platform.LeaderOnly(func(ctx context.Context) error {
		l.copies.Run(ctx, loglevel.Of(l.Log, "registry"))
		return nil
	}))
}

// backUp copies the working copy, which is current only while this replica leads.
func (l *leader) backUp(ctx context.Context) (*backup.Archive, error) {
	a, err := l.cluster.backUp(ctx)
	if err == nil {
		err = l.term.Verify(ctx)
	}
	if err != nil {
		return nil, err
	}
	a.Replicas = true
	return a, nil
}

func (l *leader) CheckStorage(ctx context.Context) health.Check {
	check := l.cluster.CheckStorage(ctx)
	if err := l.copies.Failure(); err != nil && check.Status == health.OK {
		check.Status, check.Message = health.Warn, "the next leader may start with outdated state: "+err.Error()
		check.Hint = "the leader retries every minute; nothing is lost while the other clusters are reachable"
	}
	return check
}
