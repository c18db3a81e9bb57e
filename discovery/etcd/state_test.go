//go:build integration

package etcd

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"strings"
	"sync/atomic"
	"testing"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/test/kit/etcdtest"
)

// expectFiles reads a directory as a new leader does.
func expectFiles(t *testing.T, term *Term, folder string, want map[string]string) {
	t.Helper()
	state, err := term.OpenState(t.Context(), "/data")
	noError(t, err)
	got, err := state.Files(folder)
	noError(t, err)
	if !maps.EqualFunc(got, want, func(a []byte, b string) bool { return string(a) == b }) {
		t.Errorf("%s has %.30q, want %.30q", folder, got, want)
	}
}

func countKeys(t *testing.T, client *clientv3.Client, prefix string) int64 {
	t.Helper()
	response, err := client.Get(t.Context(), prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
	noError(t, err)
	return response.Count
}

// fault replaces the handling of a transaction.
type fault func(apply func() (any, error), request *etcdserverpb.TxnRequest) (any, error)

func TestStateHoldsExactlyTheSuccessfulWrites(t *testing.T) {
	t.Parallel()
	var next atomic.Pointer[fault]
	members := etcdtest.StartCluster(t, grpc.ChainUnaryInterceptor(func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		apply := func() (any, error) { return handle(context.WithoutCancel(ctx), request) }
		if txn, ok := request.(*etcdserverpb.TxnRequest); ok && next.Load() != nil {
			return (*next.Load())(apply, txn)
		}
		return apply()
	}))
	during := func(f fault, write func() error) {
		t.Helper()
		next.Store(&f)
		defer next.Store(nil)
		if write() == nil {
			t.Fatal("the write succeeded")
		}
	}
	client := clientOf(t, members)
	term := campaign(t, client, "a", forever).term(t)
	state, err := term.OpenState(t.Context(), "/data")
	noError(t, err)
	const folder = "/data/trust"
	large := strings.Repeat(rand.Text(), 120_000) // 3 MB
	want := map[string]string{"large": large, "small": "1", "empty": ""}
	for name, text := range want {
		noError(t, errors.Join(state.Keep(folder, name, []byte("replaced")), state.Keep(folder, name, []byte(text))))
	}
	noError(t, errors.Join(state.Keep(folder+"/tokens", "gone", []byte("x")), state.Forget(folder+"/tokens", "gone"), state.Forget(folder, "missing")))
	expectFiles(t, term, folder, want)

	lost := errors.New("the response was lost")
	unanswered := func(apply func() (any, error), _ *etcdserverpb.TxnRequest) (any, error) {
		_, _ = apply()
		return nil, lost
	}
	for _, write := range []func() error{
		func() error { return state.Keep(folder, "small", []byte("2")) },
		func() error { return state.Keep(folder, "small", []byte("1 and more")) },
		func() error { return state.Keep(folder, "new", []byte("2")) },
		func() error { return state.Forget(folder, "large") },
	} {
		during(unanswered, write)
		noError(t, state.Keep("/data/audit", "log", nil))
		expectFiles(t, term, folder, want)
	}

	during(func(apply func() (any, error), request *etcdserverpb.TxnRequest) (any, error) {
		if strings.Contains(request.String(), headsAt) {
			return nil, lost
		}
		return apply()
	}, func() error { return state.Keep(folder, "large", []byte(large[1:])) })
	expectFiles(t, term, folder, want)
	noError(t, state.Settle())

	delayed := make(chan func() (any, error), 1)
	during(func(apply func() (any, error), _ *etcdserverpb.TxnRequest) (any, error) {
		delayed <- apply
		return nil, lost
	},
		func() error { return state.Keep(folder, "small", []byte("late")) })
	noError(t, state.Settle())
	_, err = (<-delayed)()
	noError(t, err)
	expectFiles(t, term, folder, want)
	if got, want := countKeys(t, client, chunksAt), int64(len(large)/chunkBytes+2); got != want {
		t.Errorf("%d chunks are stored, want %d", got, want)
	}

	_, err = client.Delete(t.Context(), state.heads["trust/large"].chunks()+"000001")
	noError(t, err)
	if _, err := state.Files(folder); hint.CodeOf(err) != "state_damaged" {
		t.Errorf("a file without one of its chunks: %v", err)
	}
}

func TestNextLeaderDeletesAbandonedChunks(t *testing.T) {
	t.Parallel()
	client := clientOf(t, etcdtest.StartCluster(t))
	a := campaign(t, client, "a", forever)
	state, err := a.term(t).OpenState(t.Context(), "/data")
	noError(t, err)
	noError(t, errors.Join(state.Keep("/data/trust", "key", []byte("old")), state.Keep("/data/trust", "key", []byte("new"))))
	a.stop()
	term := campaign(t, client, "b", forever).term(t)
	state, err = term.OpenState(t.Context(), "/data")
	noError(t, err)
	noError(t, state.Settle())
	if got := countKeys(t, client, chunksAt); got != 1 {
		t.Errorf("%d chunks are stored, want 1", got)
	}
	expectFiles(t, term, "/data/trust", map[string]string{"key": "new"})
}
