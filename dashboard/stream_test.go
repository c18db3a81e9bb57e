//go:build integration

package dashboard

import (
	"bufio"
	"context"
	"encoding/hex"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/scope"
)

// reader reads server-sent events as a browser does.
type reader struct{ lines *bufio.Scanner }

type told struct{ name, id, data string }

func newReader(t *testing.T, answer *http.Response) *reader {
	t.Helper()
	if kind := answer.Header.Get("Content-Type"); answer.StatusCode != http.StatusOK || kind != "text/event-stream" {
		t.Fatalf("%s: %s of type %q, want a stream", answer.Request.URL, answer.Status, kind)
	}
	lines := bufio.NewScanner(answer.Body)
	lines.Buffer(nil, 64<<20)
	return &reader{lines}
}

// next gives the next event.
func (r *reader) next(t *testing.T) told {
	t.Helper()
	var e told
	for r.lines.Scan() {
		key, value, _ := strings.Cut(r.lines.Text(), ": ")
		switch key {
		case "event":
			e.name = value
		case "id":
			e.id = value
		case "data":
			e.data = value
		case "":
			if e.data != "" {
				return e
			}
			e = told{}
		}
	}
	t.Fatalf("the stream ended: %v", r.lines.Err())
	return told{}
}

// until gives the first event that has want in its name or its data.
func (r *reader) until(t *testing.T, want string) told {
	t.Helper()
	for {
		if e := r.next(t); e.name == want || strings.Contains(e.data, want) {
			return e
		}
	}
}

// TestStream: a page is told when something is another, and why there is nothing; the control plane is asked once for all pages.
func TestStream(t *testing.T) {
	p := &plane{name: "reviews"}
	p.healthy.Store(1)
	_, address := serve(t, p)
	open := func() *reader { return newReader(t, get(t, address, api+"stream?page=services", true)) }
	events := open()
	events.until(t, `"healthy":1`)
	before := p.asked.Load()
	for range 20 {
		open().until(t, `"healthy":1`)
		get(t, address, api+"services", true)
	}
	p.healthy.Store(2)
	events.until(t, `"healthy":2`)
	if more := p.asked.Load() - before; more > 5 {
		t.Errorf("for 41 pages the control plane was asked %d times within a moment", more)
	}
	p.away.Store(true)
	events.until(t, "failure")
	p.away.Store(false)
	events.until(t, "data")
}

// TestSeveral: one stream tells of all that a tab shows, and one page that is asked for wrongly does not end the others.
func TestSeveral(t *testing.T) {
	_, address := serve(t, &plane{name: "reviews"})
	events := newReader(t, get(t, address, api+"stream?page=explain%3Fport%3Dhttp&page=service/shop&page=services", true))
	want := map[string]string{"0": "invalid port", "1": "service/NAMESPACE/NAME", "2": "reviews"}
	for len(want) > 0 {
		e := events.next(t)
		place, _, _ := strings.Cut(e.id, ".")
		if !strings.Contains(e.data, want[place]) || (e.name == "data") != (place == "2") {
			t.Errorf("%+v, want %q", e, want[place])
		}
		delete(want, place)
	}
}

// TestResume: who comes back with what it had is told only what is another.
func TestResume(t *testing.T) {
	p := &plane{name: "reviews"}
	_, address := serve(t, p)
	had := newReader(t, get(t, address, api+"stream?page=services", true)).next(t)
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+api+"stream?page=trust&page=services", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+bearer)
	r.Header.Set("Last-Event-ID", "0.0123,"+had.id)
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	events := newReader(t, answer)
	if e := events.next(t); !strings.HasPrefix(e.id, "0.") {
		t.Errorf("what it had is told again: %+v", e)
	}
	p.healthy.Store(7)
	if e := events.next(t); !strings.Contains(e.data, `"healthy":7`) {
		t.Errorf("%+v, want what is new", e)
	}
}

// TestSlow: a browser that does not read for a while gets the newest, not all that it has missed.
func TestSlow(t *testing.T) {
	much := make([]byte, 3<<18)                   // twice that is more than a system holds of a connection
	_, _ = rand.NewChaCha8([32]byte{}).Read(much) // it never fails
	p := &plane{name: hex.EncodeToString(much)}
	p.healthy.Store(1)
	s, address := serve(t, p)
	transport := &http.Transport{DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err == nil {
			err = conn.(*net.TCPConn).SetReadBuffer(underWay) // else its system takes more than one state
		}
		return conn, err
	}}
	defer transport.CloseIdleConnections()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+api+"stream?page=services", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+bearer)
	answer, err := transport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	slow := newReader(t, answer)
	quick := newReader(t, get(t, address, api+"stream?page=services", true))
	slow.next(t)
	for n := uint32(2); n < 5; n++ {
		p.healthy.Store(n)
		s.feeds.anew() // so large a page is read seldom
		quick.until(t, `"healthy":`+string(rune('0'+n)))
	}
	for seen := 1; ; seen++ {
		if e := slow.next(t); strings.Contains(e.data, `"healthy":4`) {
			return
		}
		if seen == 2 { // one was on its way
			t.Fatal("a browser that was slow is told what is past")
		}
	}
}

// TestManyTabs: a browser opens six connections to a server, so that not every tab can have a stream; the others ask.
func TestManyTabs(t *testing.T) {
	var s streams
	for range mostStreams {
		if !s.begin("a") {
			t.Fatal("a browser gets no stream")
		}
	}
	if s.begin("a") || !s.begin("b") || !s.begin("") {
		t.Error("want four streams of one browser, and others unhindered")
	}
	s.end("")
	if s.end("a"); !s.begin("a") {
		t.Error("a stream that has ended still counts")
	}
	for range mostStreams {
		s.end("a")
	}
	if s.end("b"); len(s.open) != 0 {
		t.Errorf("%d browsers are remembered that have gone", len(s.open))
	}
}

// Chromium would keep a cancelled stream open for 5 s if it could reuse the connection, and reach the limit with one tab.
func TestStreamConnectionIsNotReused(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { events(w, r)(": here") }))
	defer server.Close()
	response, err := server.Client().Get(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if !response.Close {
		t.Error("the response to a stream request lacks Connection: close")
	}
}

// silent is a connection to a control plane that does not answer.
type silent struct{ grpc.ClientConnInterface }

func (silent) Invoke(context.Context, string, any, any, ...grpc.CallOption) error {
	return status.Error(codes.Unavailable, "it is away")
}

// TestStill: while nothing changes, something is told all the same, so that a browser notices a server that has gone.
func TestStill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun, places := time.Now(), []int{}
		for place, e := range newFeeds(func(at time.Time) clients { return clientsOf(silent{}, at) }).follow(t.Context(), []ask{{scope: scope.All(), page: "trust"}}, nil) {
			if places = append(places, place); place < 0 {
				break
			}
			if e.err == nil {
				t.Errorf("%+v, want why there is nothing", e)
			}
		}
		if !slices.Equal(places, []int{0, -1}) || time.Since(begun) != stillThere {
			t.Errorf("%v after %v, want one failure, and a sign of life after %v", places, time.Since(begun), stillThere)
		}
	})
}
