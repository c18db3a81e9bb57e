//go:build integration

package dashboard

import (
	"bufio"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/api/tappb"
	"isthmus.dev/isthmus/dashboard/view"
	"isthmus.dev/isthmus/internal/hint"
)

// Tap tells of one call, and of as many that are left out as the path says; or it refuses as a control plane does that may not.
func (p *plane) Tap(r *adminpb.TapRequest, stream grpc.ServerStreamingServer[adminpb.TapResponse]) error {
	if p.away.Load() {
		return rpcerror.Status(hint.Wrap(status.Error(codes.FailedPrecondition, "this control plane shows nobody single calls"), "start it with --allow-tap"))
	}
	p.tapped.Store(r.GetFilter())
	call := &tappb.Call{Service: p.name, Code: 503, Path: "/a", TraceId: strings.Repeat("a", 32)}
	if err := stream.Send(&adminpb.TapResponse{Cluster: "east", Told: &tappb.Told{Calls: []*tappb.Call{call}, Matched: 41}}); err != nil {
		return err
	}
	<-stream.Context().Done()
	p.left.Add(1)
	return nil
}

// TestTap: calls come with what is left out, by the filter of the address; and the control plane is let go with the browser.
func TestTap(t *testing.T) {
	p := &plane{name: "</script>"}
	s, address := serve(t, p)
	s.allowTap = true
	answer := get(t, address, api+"tap?to=reviews.shop&status=5xx", true)
	events := bufio.NewScanner(answer.Body)
	for events.Scan() {
		text, ok := strings.CutPrefix(events.Text(), "data: ")
		var got view.Tapped
		if !ok || json.Unmarshal([]byte(text), &got) != nil || len(got.Calls) == 0 {
			continue
		}
		if got.Omitted != 40 || got.Calls[0].Service != p.name || *got.Calls[0].Status != 503 || strings.Contains(text, "<") {
			t.Errorf("got %s", text)
		}
		break
	}
	if f := p.tapped.Load(); f.GetTo().GetName() != "reviews" || f.GetTo().GetNamespace() != "shop" || f.GetLeastStatus() != 500 || f.GetMostStatus() != 599 {
		t.Errorf("the control plane was asked for %v", f)
	}
	answer.Body.Close()
	for p.left.Load() == 0 { // the test's time ends if it never is
		if t.Context().Err() != nil {
			t.Fatal("proxies go on telling when nobody looks")
		}
	}
}

// TestTapRefused: who may not see calls is told which of the two programs says so.
func TestTapRefused(t *testing.T) {
	p := &plane{name: "reviews"}
	s, address := serve(t, p)
	for _, test := range []struct {
		allowed, away bool
		query, want   string
	}{
		{false, false, "", "isthmus dashboard --allow-tap"},
		{false, false, "", `"message":"live requests are disabled`},
		{true, true, "", "this control plane shows nobody"},
		{true, false, "?status=teapot", "is not a status"},
		{true, false, "?path=" + strings.Repeat("a", longestQuery), "the limit is"},
	} {
		s.allowTap = test.allowed
		p.away.Store(test.away)
		events := bufio.NewScanner(get(t, address, api+"tap"+test.query, true).Body)
		var all strings.Builder
		for events.Scan() {
			fmt.Fprintln(&all, events.Text())
		}
		if !strings.Contains(all.String(), "event: failure") || !strings.Contains(all.String(), test.want) {
			t.Errorf("%+v: got %.300s", test, all.String())
		}
	}
}

// TestBasket: a browser that does not read costs a bounded number of calls, and what it missed is counted.
func TestBasket(t *testing.T) {
	var b basket
	for i := range 10 * mostWaiting {
		b.put(&adminpb.TapResponse{Told: &tappb.Told{Calls: []*tappb.Call{{Path: fmt.Sprint(i)}}, Matched: 1}})
	}
	var got view.Tapped
	if !b.take(&got) || len(got.Calls) != mostWaiting || got.Calls[mostWaiting-1].Path != fmt.Sprint(10*mostWaiting-1) {
		t.Errorf("%d calls wait, the last is not the newest", len(got.Calls))
	}
	if b.omitted() != 9*mostWaiting || b.take(&got) {
		t.Errorf("%d are said to be left out, want %d", b.omitted(), 9*mostWaiting)
	}
}
