package standalone

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/discovery/etcd"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
)

// lockWait is how long a replica waits for another process to leave the data directory; enough for one that was just killed.
const lockWait = 2 * time.Second

// replica implements platform.Replica and platform.Replicas for one of several replicas that share an external etcd.
type replica struct {
	*cluster // only reads the registry
	election *etcd.Election
	term     *etcd.Term // set before Lead calls its function
}

// join makes a connected control plane a replica. It changes nothing unless the data directory suits the registry.
func (c *cluster) join(ctx context.Context) (*replica, error) {
	if err := errors.Join(checkBindable("--replica-listen", c.ReplicaListen), checkBindable("--federation-listen", c.FederationListen)); err != nil {
		return nil, err
	}
	if err := c.objects.CheckFormat(ctx); err != nil {
		return nil, err
	}
	record, usage, err := c.checkOrigin(ctx)
	if err != nil {
		return nil, err
	}
	if err := claimDirectory(c.Dir); err != nil {
		return nil, err
	}
	if usage.State != "" {
		record.State, record.Moving = usage.State, false
	}
	if err := record.write(c.Dir); err != nil {
		return nil, err
	}
	election, err := etcd.JoinElection(ctx, etcd.ElectionConfig{Client: c.external, Name: c.ReplicaListen.String(), Owner: record.ID, Log: c.Log})
	if err != nil {
		return nil, err
	}
	return &replica{cluster: c, election: election}, nil
}

// checkBindable tries an address that only the leader listens on, so that a mistake shows at the start and not at a failover.
func checkBindable(flag string, address netip.AddrPort) error {
	listener, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(address))
	if err != nil {
		return hint.Wrap(fmt.Errorf("%s: %w", flag, err), "use an IP address of this machine, and a port that no other replica or process uses")
	}
	return listener.Close()
}

// checkAlone returns an error if another control plane has the shared lock of the data directory, which the caller holds too.
func checkAlone(ctx context.Context, lock *os.File) error {
	flock := func(how int) bool {
		return !errors.Is(syscall.Flock(int(lock.Fd()), how|syscall.LOCK_NB), syscall.EWOULDBLOCK)
	}
	for end := time.Now().Add(lockWait); time.Now().Before(end) && ctx.Err() == nil; backoff.Sleep(ctx, 20*time.Millisecond) {
		if flock(syscall.LOCK_EX) && flock(syscall.LOCK_SH) {
			return nil
		}
	}
	return hint.Wrap(hint.Code(fmt.Errorf("the data directory %s is in use by another control plane", lock.Name()), "running"),
		"stop the other control plane, or give each replica its own --dir")
}

// Lead implements platform.Elector.
func (r *replica) Lead(ctx context.Context, lead func(context.Context) error) error {
	return r.election.Lead(ctx, func(ctx context.Context, term *etcd.Term) error {
		r.term = term
		return lead(ctx)
	})
}

func (r *replica) Close() error {
	r.election.Close()
	return r.cluster.Close()
}

func (r *replica) Serving() platform.Serving {
	serving := r.cluster.Serving()
	serving.Replicas = r
	return serving
}

func (r *replica) Self() (string, netip.AddrPort) { return r.ReplicaListen.String(), r.ReplicaListen }

// Announcement fails while a full etcd prevents an election. Followers would otherwise conclude that they are cut off
// from the last leader, and close their proxies' connections.
func (r *replica) Announcement(ctx context.Context) ([]byte, error) {
	if err := r.election.Stalled(ctx); err != nil {
		return nil, err
	}
	return r.objects.Announcement(ctx)
}

// SetServing does nothing: proxies try each replica's address themselves.
func (r *replica) SetServing(bool) {}
