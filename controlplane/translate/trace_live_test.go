package translate_test

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/telemetry/trace"
	. "isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// withTracing ends with a document separator.
var withTracing = traffic.TracingObject(mesh.SystemNamespace) + "\n---\n"

// traced takes an export of spans, as the agent does and the control plane behind it.
func (c *counts) traced(self traffic.Party, stream grpc.ServerStream) error {
	var data emptypb.Empty
	if err := stream.RecvMsg(&data); err != nil {
		return err
	}
	spans, _, err := trace.Read(self, data.ProtoReflect().GetUnknown())
	c.mu.Lock()
	defer c.mu.Unlock()
	c.spans = append(c.spans, spans...)
	if err != nil {
		c.bad = append(c.bad, err.Error())
	}
	return stream.SendMsg(&emptypb.Empty{})
}

// TestTraced: both ends of a call through a gateway make spans of the caller's trace if it asks for them, and none if it
// says that it has none.
func TestTraced(t *testing.T) {
	parallel(t)
	l := newLab(t)
	l.counts = &counts{all: map[traffic.Series]*traffic.Counts{}}
	west := l.cluster("west", l.podIP(1))
	east := l.cluster("east")
	west.Config.Rules, east.Config.Rules = compiled(t, withTracing), compiled(t, withTracing)
	east.Remote["west"] = exported(west)
	east.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.ClusterSetHost()})
	l.server(west, 0)
	l.gateway(west)
	at := l.client(east)[RouteName(reviews.ClusterSetHost(), 8080)]
	call := func(flag string) {
		req, _ := http.NewRequest("GET", "http://"+at+"/a/b?password=secret", nil)
		req.Header.Set("traceparent", "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-"+flag)
		resp, err := l.http.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
	}
	for range 20 {
		call("00")
	}
	call("01")
	until(t, "spans", []string{
		"GET reviews.shop.svc.clusterset.local caller@east>reviews@west 200 /a/b , of a known one",
		"GET reviews.shop.svc.clusterset.local caller@east>reviews@west 200 /a/b west slot 0, of the caller's",
	}, func() []string {
		l.counts.mu.Lock()
		defer l.counts.mu.Unlock()
		ids, out := map[traffic.SpanID]bool{}, []string{}
		for _, s := range l.counts.spans {
			ids[s.ID] = true
		}
		for _, s := range l.counts.spans {
			parent := "the caller's"
			if ids[s.Parent] {
				parent = "a known one"
			} else if s.Parent.String() != "00f067aa0ba902b7" {
				parent = "nobody"
			}
			out = append(out, fmt.Sprintf("%s %s@%s>%s@%s %d %s, of %s",
				s.Name(), s.Source.Workload, s.Source.Cluster, s.Destination.Workload, s.Destination.Cluster, s.Code, s.Path+" "+s.Tried, parent))
		}
		slices.Sort(out)
		return out
	})
	if len(l.counts.bad) > 0 {
		t.Errorf("spans that nobody understands: %q", l.counts.bad)
	}
}
