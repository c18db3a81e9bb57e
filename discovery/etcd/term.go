package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
)

// ErrNotLeader is the error of a replica whose term has ended.
var ErrNotLeader = errors.New("this replica is no longer the leader")

func notLeader(why string) error {
	return hint.Wrap(hint.Code(fmt.Errorf("%w: %s", ErrNotLeader, why), "not_leader"),
		"another replica takes over, and this one follows it after a restart; if this recurs, check the connection to etcd and the machine's load")
}

// Term is one replica's time as the leader. It lasts while its election key exists: no other candidate leads before that key is
// deleted. Every write of the leader is conditional on the key.
type Term struct {
	client   *clientv3.Client
	key      string
	revision int64 // at which key was created
	end      context.CancelCauseFunc
}

// Store returns a store whose writes fail with ErrNotLeader after the term.
func (t *Term) Store() *Store {
	store := NewStore(t.client)
	store.term = t
	return store
}

// commit runs a transaction if the term still lasts. The condition uses one of the operations that etcd allows in a transaction.
func (t *Term) commit(ctx context.Context, conditions []clientv3.Cmp, then, otherwise []clientv3.Op) (*clientv3.TxnResponse, error) {
	response, err := t.client.Txn(ctx).If(clientv3.Compare(clientv3.CreateRevision(t.key), "=", t.revision)).
		Then(clientv3.OpTxn(conditions, then, otherwise)).Commit()
	if err != nil {
		return nil, err
	}
	if !response.Succeeded {
		return nil, t.lost()
	}
	inner := response.Responses[0].GetResponseTxn()
	inner.Header = response.Header
	return (*clientv3.TxnResponse)(inner), nil
}

func (t *Term) lost() error {
	err := notLeader("its election key in etcd is gone")
	t.end(err)
	return err
}

// checkWritable fails if etcd has no space for a leader's first writes. etcd charges a transaction for its larger
// branch, so the value counts against the quota although it is never stored.
func (t *Term) checkWritable(ctx context.Context) error {
	return retry(ctx, func(ctx context.Context) error {
		_, err := t.commit(ctx, nil, nil, []clientv3.Op{clientv3.OpPut(ReplicasPrefix+"probe", strings.Repeat(" ", chunkBytes))})
		return err
	})
}

// Verify returns nil if etcd confirms that the term lasts.
func (t *Term) Verify(ctx context.Context) error {
	_, err := t.verify(ctx)
	return explain(err)
}

func (t *Term) verify(ctx context.Context) (revision int64, err error) {
	response, err := get(ctx, t.client, t.key)
	if err != nil {
		return 0, fmt.Errorf("read the election key: %w", err)
	}
	if len(response.Kvs) == 0 || response.Kvs[0].CreateRevision != t.revision {
		return 0, t.lost()
	}
	return response.Header.GetRevision(), nil
}

// watch ends the term as soon as its key is deleted. It returns when ctx ends.
func (t *Term) watch(ctx context.Context) {
	for ; ctx.Err() == nil; backoff.Sleep(ctx, retryPause) {
		if revision, err := t.verify(ctx); err == nil {
			watching, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
			<-t.client.Watch(watching, t.key, clientv3.WithRev(revision+1))
			cancel()
		}
	}
}

// Announce stores what Store.Announcement returns from now on.
func (t *Term) Announce(ctx context.Context, announcement []byte) error {
	err := retry(ctx, func(ctx context.Context) error {
		_, err := t.commit(ctx, nil, []clientv3.Op{clientv3.OpPut(announcementKey, string(announcement))}, nil)
		return err
	})
	if err != nil {
		return explain(fmt.Errorf("announce the leader: %w", err))
	}
	return nil
}

// Announcement returns what the latest leader announced, or nil. It fails while etcd has no quorum.
func (s *Store) Announcement(ctx context.Context) ([]byte, error) {
	response, err := get(ctx, s.client, announcementKey)
	if err != nil {
		return nil, explain(fmt.Errorf("read the leader's announcement: %w", err))
	}
	if len(response.Kvs) == 0 {
		return nil, nil
	}
	return response.Kvs[0].Value, nil
}

// get is a linearizable read that survives the loss of a member.
func get(ctx context.Context, client *clientv3.Client, key string, options ...clientv3.OpOption) (response *clientv3.GetResponse, err error) {
	err = retry(ctx, func(ctx context.Context) (err error) {
		response, err = client.Get(ctx, key, options...)
		return err
	})
	return response, err
}

// commit is how a Store writes.
func (s *Store) commit(ctx context.Context, conditions []clientv3.Cmp, then, otherwise []clientv3.Op) (*clientv3.TxnResponse, error) {
	if s.makeRoom != nil && slices.ContainsFunc(then, clientv3.Op.IsPut) {
		s.makeRoom(ctx)
	}
	if s.term != nil {
		return s.term.commit(ctx, conditions, then, otherwise)
	}
	return s.client.Txn(ctx).If(conditions...).Then(then...).Else(otherwise...).Commit()
}
