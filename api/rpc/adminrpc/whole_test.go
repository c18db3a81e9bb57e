package adminrpc

import (
	"errors"
	"io"
	"testing"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/internal/hint"
)

// parts are what a server sends, and how it ends.
type parts struct {
	grpc.ClientStream
	left []*adminpb.EdgesResponse
	end  error
}

func (p *parts) Recv() (*adminpb.EdgesResponse, error) {
	if len(p.left) == 0 {
		return nil, p.end
	}
	next := p.left[0]
	p.left = p.left[1:]
	return next, nil
}

func TestWhole(t *testing.T) {
	two := []*adminpb.EdgesResponse{{SpanMs: 7, Edges: []*adminpb.Edge{{Service: "a"}}}, {SpanMs: 7, Edges: []*adminpb.Edge{{Service: "b"}}}}
	whole, err := Whole(&parts{left: two, end: io.EOF}, nil)
	if err != nil || whole.GetSpanMs() != 7 || len(whole.GetEdges()) != 2 || whole.GetEdges()[1].GetService() != "b" {
		t.Errorf("%v, %v, want both edges", whole, err)
	}
	refused := rpcerror.Status(hint.Wrap(hint.Code(errors.New("too long ago"), "usage"), "ask for less"))
	for why, ask := range map[string]func() (*adminpb.EdgesResponse, error){
		"at once":         func() (*adminpb.EdgesResponse, error) { return Whole[adminpb.EdgesResponse](nil, refused) },
		"in place of one": func() (*adminpb.EdgesResponse, error) { return Whole(&parts{left: two[:1], end: refused}, nil) },
	} {
		if _, err := ask(); err == nil || err.Error() != "too long ago" || hint.CodeOf(err) != "usage" || hint.Of(err) != "ask for less" {
			t.Errorf("refused %s: %v, code %q, hint %q", why, err, hint.CodeOf(err), hint.Of(err))
		}
	}
}
