package httpserver

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestVictim(t *testing.T) {
	for _, tt := range []struct {
		reason string
		open   string // sources, oldest first; * marks a running request
		source string
		want   int
	}{
		{"a flood displaces itself", "kubelet pod pod", "pod", 1},
		{"a flood makes room for others", "kubelet pod pod", "other", 1},
		{"busy connections do not protect a flood", "kubelet pod* pod*", "pod", 1},
		{"idle connections go first", "pod* pod pod", "pod", 1},
		{"the new connection counts", "kubelet pod", "pod", 1},
		{"among equal sources the oldest idle connection goes", "a* b c", "d", 1},
		{"if all are busy the oldest goes", "a* b* c*", "d", 0},
	} {
		var open []*conn
		for _, word := range strings.Fields(tt.open) {
			open = append(open, &conn{source: strings.TrimSuffix(word, "*"), requests: strings.Count(word, "*")})
		}
		if got := slices.Index(open, victim(open, tt.source)); got != tt.want {
			t.Errorf("%s: connection %d of %q is closed, want %d", tt.reason, got, tt.open, tt.want)
		}
	}
}

func TestRunningRequestSurvivesIdleConnections(t *testing.T) {
	const max = 4
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	started, finish := make(chan struct{}), make(chan struct{})
	server := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { close(started); <-finish })}
	TrackConns(server)
	go server.Serve(LimitListener(l, max))
	defer server.Close()
	result := make(chan error)
	go func() {
		response, err := http.Get("http://" + l.Addr().String())
		if err == nil {
			response.Body.Close()
		}
		result <- err
	}()
	<-started
	var idle []net.Conn
	for range 2 * max {
		c, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		idle = append(idle, c)
	}
	for i, c := range idle[:max+1] { // the request and max-1 idle connections remain
		c.SetReadDeadline(time.Now().Add(time.Minute))
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("idle connection %d: %v, want it closed", i, err)
		}
	}
	close(finish)
	if err := <-result; err != nil {
		t.Errorf("the running request failed: %v", err)
	}
}

func TestSlotsOnePerSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots := NewSlots(2)
		acquire := func(address string, want bool) func() {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			release, err := slots.Acquire(ctx, address)
			if (err == nil) != want {
				t.Fatalf("Acquire(%s) = %v, want a slot: %v", address, err, want)
			}
			return release
		}
		first := acquire("192.0.2.1:1", true)
		acquire("192.0.2.1:2", false)
		second := acquire("192.0.2.2:1", true)
		acquire("192.0.2.3:1", false)
		time.AfterFunc(time.Millisecond, first)
		acquire("192.0.2.1:3", true)()
		second()
		if len(slots.sources) != 0 {
			t.Errorf("sources are left behind: %v", slots.sources)
		}
	})
}
