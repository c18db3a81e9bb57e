package translate_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"isthmus.dev/isthmus/controlplane/allocate"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
)

// impatientUsers are the clients of an application in which requests end early, each in the way that its path names.
type impatientUsers struct {
	cancels          sync.Map // of requests, by query
	holding, release chan struct{}
}

func (u *impatientUsers) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/hold":
		u.holding <- struct{}{}
		select {
		case <-u.release:
		case <-r.Context().Done():
		}
		return
	case "/before-response":
		if cancel, ok := u.cancels.Load(r.URL.RawQuery); ok {
			cancel.(context.CancelFunc)()
		}
	case "/during-download":
		_, _ = io.CopyN(w, &zeros{}, 256<<10)
	default:
		_ = http.NewResponseController(w).Flush()
	}
	<-r.Context().Done()
}

// abandon sends requests on 20 streams and cancels each, until it has sent n or stop returns true.
func (u *impatientUsers) abandon(t *testing.T, transport http.RoundTripper, url string, n int64, stop func() bool) {
	var sent atomic.Int64
	var users sync.WaitGroup
	for range 20 {
		users.Go(func() {
			for id := sent.Add(1); id <= n && !stop(); id = sent.Add(1) {
				ctx, cancel := context.WithCancel(t.Context())
				u.cancels.Store(fmt.Sprint(id), cancel)
				request, _ := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprint(url, "?", id), nil)
				if response, err := transport.RoundTrip(request); err == nil {
					_ = response.Body.Close()
				}
				cancel()
			}
		})
	}
	users.Wait()
}

// beside returns how a POST ends that shares every HTTP/2 connection with n abandoned requests.
func (u *impatientUsers) beside(t *testing.T, addr, path string, n int64) error {
	transport := &http.Transport{Protocols: new(http.Protocols), MaxConnsPerHost: 1}
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()
	result := make(chan error, 1)
	go func() {
		response, err := (&http.Client{Transport: transport}).Post("http://"+addr+"/hold", "", nil)
		if err == nil {
			if err = response.Body.Close(); response.StatusCode != http.StatusOK {
				err = fmt.Errorf("status %s", response.Status)
			}
		}
		result <- err
	}()
	select {
	case <-u.holding:
	case err := <-result:
		t.Fatalf("the POST did not reach the application: %v", err)
	}
	u.abandon(t, transport, "http://"+addr+path, n, func() bool { return len(result) > 0 })
	if len(result) > 0 {
		return <-result
	}
	select {
	case u.release <- struct{}{}:
		return <-result
	case err := <-result:
		return err
	}
}

func TestCancelledRequestsFailNoOther(t *testing.T) {
	l, port := newLab(t), freePort(t)
	users := &impatientUsers{holding: make(chan struct{}), release: make(chan struct{})}
	l.apps = map[uint32]string{httpPort: serveHTTP(t, &http.Server{Handler: users})}
	east := l.cluster("east", podIP(1))
	east.VIPs, _ = allocate.Addresses(nil, []mesh.Host{reviews.LocalHost()})
	east.Config.Rules = compiled(t, plainSite(port, "{"+toReviews+"}"))
	l.server(east, 0)
	sidecar := l.client(east)[translate.RouteName(reviews.LocalHost(), 8080)]
	// By default, Envoy closes a connection after 250 streams without a response, or after 1,000 of any kind.
	for path, n := range map[string]int64{"/before-response": 400, "/during-events": 1500, "/during-download": 1500} {
		if err := users.beside(t, sidecar, path, n); err != nil {
			t.Errorf("a POST beside %d requests that were cancelled %s: %v", n, path[1:], err)
		}
	}

	l.door(east, nil)
	if users.beside(t, loopback(port), "/during-events", 50_000) == nil {
		t.Error("an ingress gateway kept the connection of an unauthenticated client that cancelled 50,000 streams")
	}
}
