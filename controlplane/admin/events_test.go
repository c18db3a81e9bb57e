package admin

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry/event"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// heard takes what is streamed.
type heard struct {
	grpc.ServerStream
	ctx  context.Context
	take func(*adminpb.Event)
}

func (h *heard) Context() context.Context    { return h.ctx }
func (h *heard) Send(e *adminpb.Event) error { h.take(e); return nil }

func TestEvents(t *testing.T) {
	ring := event.NewRing(time.Now())
	about := func(kind, namespace, name string) event.Event {
		return event.Event{Type: event.Normal, Reason: event.Applied, Object: mesh.ObjectName{Kind: kind, Namespace: namespace, Name: name}}
	}
	lost := about("Cluster", "", "west")
	lost.Type, lost.Reason = event.Warning, event.Lost
	ring.Add(time.Now().Add(-time.Hour), about("Service", "shop", "web"), lost)
	ring.Add(time.Now(), about("Service", "hr", "payroll"))
	s := &meshServer{config: Config{Telemetry: Telemetry{Events: ring}}}
	for _, test := range []struct {
		why     string
		request *adminpb.EventsRequest
		want    []string
	}{
		{"all, the newest last", &adminpb.EventsRequest{}, []string{"Service shop/web", "Cluster west", "Service hr/payroll"}},
		{"of a type", &adminpb.EventsRequest{Type: "Warning"}, []string{"Cluster west"}},
		{"of a namespace", &adminpb.EventsRequest{Namespace: "hr"}, []string{"Service hr/payroll"}},
		{"by name", &adminpb.EventsRequest{Name: "web"}, []string{"Service shop/web"}},
		{"at an earlier time", &adminpb.EventsRequest{AtUnixMs: time.Now().Add(-55 * time.Minute).UnixMilli(), SinceMs: 600_000},
			[]string{"Service shop/web", "Cluster west"}},
		{"of the last minutes", &adminpb.EventsRequest{SinceMs: 600_000}, []string{"Service hr/payroll"}},
	} {
		var got []string
		err := s.Events(test.request, &heard{ctx: t.Context(), take: func(e *adminpb.Event) { got = append(got, e.GetObject()) }})
		if err != nil || !slices.Equal(got, test.want) {
			t.Errorf("%s: %q, %v, want %q", test.why, got, err, test.want)
		}
	}
	for _, wrong := range []*adminpb.EventsRequest{{Type: "Error"}, {SinceMs: -1}} {
		if err := s.Events(wrong, &heard{ctx: t.Context()}); hint.CodeOf(err) != "usage" {
			t.Errorf("%v: %v", wrong, err)
		}
	}
}

// TestEventsWatch: what happens while somebody watches is told, with how often it has by then.
func TestEventsWatch(t *testing.T) {
	ring := event.NewRing(time.Now())
	lost := event.Event{Type: event.Warning, Reason: event.Lost, Object: mesh.ObjectName{Kind: "Cluster", Name: "west"}}
	ring.Add(time.Now(), lost)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var got []string
	err := (&meshServer{config: Config{Telemetry: Telemetry{Events: ring}}}).Events(&adminpb.EventsRequest{Watch: true}, &heard{ctx: ctx, take: func(e *adminpb.Event) {
		if got = append(got, fmt.Sprint(e.GetObject(), " ", e.GetCount())); len(got) == 3 {
			cancel()
			return
		}
		ring.Add(time.Now(), lost)
	}})
	if want := []string{"Cluster west 1", "Cluster west 2", "Cluster west 3"}; err == nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}

// TestManyEvents: however many there were, who asks gets a few thousand, the newest, within two megabytes.
func TestManyEvents(t *testing.T) {
	const happened = 20_000 // with a million it is the same, after a minute
	ring, long := event.NewRing(time.Now()), strings.Repeat("x", 10_000)
	for i := range happened {
		ring.Add(time.Now(), event.Event{Reason: event.Applied, Object: mesh.ObjectName{Kind: "Service", Namespace: "shop", Name: strconv.Itoa(i)}, Message: long})
	}
	events, bytes, last := 0, 0, ""
	s := &meshServer{config: Config{Telemetry: Telemetry{Events: ring}}}
	err := s.Events(&adminpb.EventsRequest{}, &heard{ctx: t.Context(), take: func(e *adminpb.Event) {
		events, bytes, last = events+1, bytes+proto.Size(e), e.GetObject()
	}})
	if err != nil || events < 1000 || events > 5000 || bytes > 2<<20 || last != "Service shop/19999" {
		t.Errorf("%d events of %d bytes are sent, the last about %s, %v", events, bytes, last, err)
	}
}
