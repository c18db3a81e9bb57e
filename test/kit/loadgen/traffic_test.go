package loadgen

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
)

// stalled responds to no request until it is closed.
type stalled chan struct{}

func (s stalled) RoundTrip(*http.Request) (*http.Response, error) {
	<-s
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("a 1"))}, nil
}

func TestScheduleDoesNotWaitForResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, done := make(stalled), make(chan Request, 1000)
		ctx, stop := context.WithTimeout(t.Context(), time.Second-time.Millisecond)
		defer stop()
		time.AfterFunc(3*time.Second, func() { close(server) })
		start := time.Now()
		SendRequests(ctx, &http.Client{Transport: server}, "http://a", 200, func(r Request) { done <- r })
		close(done)
		got := map[string]int{}
		for r := range done {
			got[fmt.Sprint(r.Method, " ", r.Delay)]++
			if end := r.Due.Add(r.Delay + r.Latency).Sub(start); end != 3*time.Second {
				t.Errorf("request %d: due time, delay and latency add up to %v, want 3s", r.N, end)
			}
		}
		if diff := cmp.Diff(map[string]int{"GET 0s": 150, "POST 0s": 40, "POST 500ms": 10}, got); diff != "" {
			t.Errorf("requests in one second (-want +got):\n%s", diff)
		}
	})
}

func TestSendRecordsOutcome(t *testing.T) {
	server := httptest.NewServer(handler("a"))
	defer server.Close()
	post := Request{Method: http.MethodPost, Due: time.Now()}
	if r := Send(server.Client(), server.URL, post); r.Server != "a" || r.Attempts != 1 || r.Err != "" {
		t.Errorf("got %+v, want one attempt served by a", r)
	}
	if r := Send(server.Client(), server.URL+"/missing", post); r.Server != "" || !strings.HasPrefix(r.Err, "404") {
		t.Errorf("got %+v, want a failure with 404", r)
	}
}

func TestHoldDetectsCut(t *testing.T) {
	for name, test := range map[string]struct {
		server func(net.Conn)
		want   string // part of the error; empty: not cut
	}{
		"echo":       {func(c net.Conn) { _, _ = io.Copy(c, c) }, ""},
		"closed":     {func(c net.Conn) { _ = c.Close() }, "EOF"},
		"black hole": {func(c net.Conn) { _, _ = io.Copy(io.Discard, c) }, "no data"},
		"lost message": {func(c net.Conn) {
			in := bufio.NewReader(c)
			_, _ = in.ReadString('\n')
			_, _ = io.Copy(c, in)
		}, "read message 0: got"},
	} {
		for _, idle := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/idle=%t", name, idle), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					client, server := net.Pipe()
					go test.server(server)
					end := make(chan struct{})
					defer time.AfterFunc(time.Minute, func() { close(end) }).Stop()
					err := hold(channel{bufio.NewReader(client), client, func() { _ = client.Close() }}, idle, end)
					if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
						t.Errorf("got error %v, want %q", err, test.want)
					}
				})
			})
		}
	}
}

func TestPercentileIsNearestRank(t *testing.T) {
	var rs Requests
	for n := 200; n > 0; n-- {
		rs = append(rs, Request{Latency: time.Duration(n)})
	}
	for p, want := range map[float64]time.Duration{0: 1, 50: 100, 99: 198, 100: 200} {
		if got := rs.Percentile(p); got != want {
			t.Errorf("percentile %v = %d, want %d", p, got, want)
		}
	}
}

func TestLastStreakSkipsGaps(t *testing.T) {
	rs := Requests{{N: 7}, {N: 2}, {N: 1}, {N: 6}, {N: 3}, {N: 0}}
	if diff := cmp.Diff(Requests{{N: 1}, {N: 2}, {N: 3}}, rs.LastStreak(3)); diff != "" {
		t.Errorf("streak of 3 (-want +got):\n%s", diff)
	}
	if got := rs.LastStreak(5); got != nil {
		t.Errorf("streak of 5 = %v, want none", got)
	}
}
