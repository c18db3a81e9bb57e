package catchup

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/api/peer/joinpb"
	"isthmus.dev/isthmus/api/rpc/peerrpc"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/roster"
)

// liar answers with whatever a test wants.
type liar struct {
	peerrpc.UnimplementedCatchUpServer
	answer func(grpc.ServerStreamingServer[documentpb.Signed]) error
}

func (l liar) Missed(_ *joinpb.MissedRequest, out grpc.ServerStreamingServer[documentpb.Signed]) error {
	return l.answer(out)
}

// dialled serves l on one connection, and gives its other end.
func dialled(t *testing.T, l liar) net.Conn {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	s := grpc.NewServer()
	peerrpc.RegisterCatchUpServer(s, l)
	go s.Serve(listener)
	t.Cleanup(s.Stop)
	conn, err := net.Dial("tcp", listener.Addr().String())
	must(t, err)
	return conn
}

// send gives the documents as they are.
func send(all ...*documentpb.Signed) func(grpc.ServerStreamingServer[documentpb.Signed]) error {
	return func(out grpc.ServerStreamingServer[documentpb.Signed]) error {
		for _, d := range all {
			if err := out.Send(d); err != nil {
				return err
			}
		}
		return nil
	}
}

// TestLiars: whoever answers, what this cluster holds only ever grows by what follows from it.
func TestLiars(t *testing.T) {
	signs := newRoot(t)
	f, foreign := newFederated(t, signs), newFederated(t, newRoot(t))
	forged := proto.Clone(f.now.Wire()).(*documentpb.Signed)
	forged.Signatures = foreign.now.Wire().Signatures
	changed := proto.Clone(f.now.Wire()).(*documentpb.Signed)
	changed.Payload[len(changed.Payload)-1] ^= 1
	tests := []struct {
		why    string
		answer func(grpc.ServerStreamingServer[documentpb.Signed]) error
		ok     bool
		seq    uint64 // held then
	}{
		{"the truth", send(f.now.Wire()), true, 2},
		{"what is held already", send(f.first.Wire()), true, 1},
		{"nothing", send(), true, 1},
		{"another federation", send(foreign.first.Wire(), foreign.now.Wire()), false, 1},
		{"signed by somebody else", send(forged), false, 1},
		{"a changed byte", send(changed), false, 1},
		{"no document", send(&documentpb.Signed{Payload: []byte("junk")}), false, 1},
		{"one that is too large", send(&documentpb.Signed{Payload: make([]byte, maxDocument+1)}), false, 1},
		{"the same for ever", func(out grpc.ServerStreamingServer[documentpb.Signed]) error {
			for {
				if err := out.Send(f.first.Wire()); err != nil {
					return err
				}
			}
		}, false, 1},
		{"an error", func(grpc.ServerStreamingServer[documentpb.Signed]) error { return errors.New("no") }, false, 1},
		{"a fault", func(grpc.ServerStreamingServer[documentpb.Signed]) error { return context.Canceled }, false, 1},
	}
	for _, test := range tests {
		t.Run(test.why, func(t *testing.T) {
			held, err := roster.Open(filepath.Join(t.TempDir(), "federation"), nil, nil)
			must(t, err)
			must(t, held.Start([]*document.Sealed{f.first}))
			_, err = Missed(t.Context(), dialled(t, liar{answer: test.answer}), Have{Version: f.first.Version, Marks: held.Marks()}, held.Append)
			if (err == nil) != test.ok || held.Current().Version.Seq != test.seq {
				t.Errorf("%v, then document %s; want success %v and seq %d", err, held.Current().Version, test.ok, test.seq)
			}
		})
	}
}

// TestNoServer: what is no such server at all costs a moment.
func TestNoServer(t *testing.T) {
	take := func(*documentpb.Signed) error { t.Error("a document came"); return nil }
	for why, serve := range map[string]func(net.Conn){
		"it hangs up":  func(c net.Conn) { c.Close() },
		"it says junk": func(c net.Conn) { _, _ = c.Write(make([]byte, 1<<16)); c.Close() },
		"it is silent": func(net.Conn) {},
	} {
		here, there := net.Pipe()
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		go serve(there)
		if _, err := Missed(ctx, here, Have{}, take); err == nil {
			t.Errorf("%s: no error", why)
		}
		cancel()
		there.Close()
	}
}
