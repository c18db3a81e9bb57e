package adminrpc

import (
	"context"
	"testing"
	"time"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/hint"
)

func TestParse(t *testing.T) {
	now := time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]time.Time{
		"": {}, "now": {}, "10m": now.Add(-10 * time.Minute), "1m30s": now.Add(-90 * time.Second), "2026-05-04T13:30:00+02:00": now.Add(-30 * time.Minute),
	} {
		if got, err := ParseAsOf(text, now); err != nil || !got.Equal(want) {
			t.Errorf("%q: %v, %v, want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"-10m", "yesterday", "12:00", "2026-05-04"} {
		if got, err := ParseAsOf(text, now); err == nil {
			t.Errorf("%q is taken for %v", text, got)
		}
	}
}

// sent is a connection that keeps what it is asked.
type sent struct {
	grpc.ClientConnInterface
	request any
}

func (s *sent) Invoke(_ context.Context, _ string, request, _ any, _ ...grpc.CallOption) error {
	s.request = request
	return nil
}

func (s *sent) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return asking{sent: s}, nil
}

type asking struct {
	grpc.ClientStream
	*sent
}

func (a asking) SendMsg(request any) error {
	return a.sent.Invoke(context.Background(), "", request, nil)
}

func TestStream(t *testing.T) {
	var s sent
	at := time.UnixMilli(1_700_000_000_000)
	stream, err := AsOf(&s, at).NewStream(t.Context(), nil, "Edges")
	if err != nil {
		t.Fatal(err)
	}
	if err := stream.SendMsg(&adminpb.EdgesRequest{Name: "web"}); err != nil || s.request.(*adminpb.EdgesRequest).GetAtUnixMs() != at.UnixMilli() || s.request.(*adminpb.EdgesRequest).GetName() != "web" {
		t.Errorf("sent %v, %v", s.request, err)
	}
	if err := stream.SendMsg(&adminpb.TapRequest{}); hint.CodeOf(err) != "no_past" {
		t.Errorf("a stream of live requests: got %v, want no_past", err)
	}
}

func TestConn(t *testing.T) {
	var s sent
	at := time.UnixMilli(1_700_000_000_000)
	original := &adminpb.StatRequest{Kind: "service"}
	if err := AsOf(&s, at).Invoke(t.Context(), "Stat", original, nil); err != nil {
		t.Fatal(err)
	}
	if r := s.request.(*adminpb.StatRequest); r.GetAtUnixMs() != at.UnixMilli() || r.GetKind() != "service" || original.GetAtUnixMs() != 0 {
		t.Errorf("sent %v", r)
	}
	if err := AsOf(&s, at).Invoke(t.Context(), "Forecast", &adminpb.ForecastRequest{}, nil); hint.CodeOf(err) != "no_past" {
		t.Errorf("a question about the present alone: %v", err)
	}
	if AsOf(&s, time.Time{}) != grpc.ClientConnInterface(&s) {
		t.Error("questions about now go another way")
	}
}
