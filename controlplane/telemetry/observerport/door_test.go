package observerport

import (
	"context"
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/observer"
	"isthmus.dev/isthmus/trust/store"
)

// lab is a door on loopback. Its handler answers "read", or waits for a word on hold where it is asked to.
type lab struct {
	t       *testing.T
	book    *observer.Book
	address string
	ahead   atomic.Int64 // of the book's clock, in nanoseconds
	hold    chan struct{}
	working chan string // has the path of each question that waits on hold
}

func newLab(t *testing.T, bounds transport.Bounds) *lab {
	t.Helper()
	l := &lab{t: t, hold: make(chan struct{}), working: make(chan string, 100)}
	dir, err := store.Open(filepath.Join(t.TempDir(), "observers"))
	if err != nil {
		t.Fatal(err)
	}
	if l.book, err = observer.Open(dir, func() time.Time { return time.Now().Add(time.Duration(l.ahead.Load())) }); err != nil {
		t.Fatal(err)
	}
	listener, err := transport.ListenTCP(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l.address = listener.Addr().String()
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/wait") {
			l.working <- r.URL.Path
			select {
			case <-l.hold:
			case <-r.Context().Done():
				return
			}
		}
		_, _ = io.WriteString(w, "read")
	})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- Serve(ctx, listener, Config{
			Book: l.book, Host: "127.0.0.1", Handler: handler, Log: slog.New(slog.DiscardHandler),
			Bounds: bounds,
		})
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return l
}

// key is a certificate with its key, as clients show it.
func (l *lab) key(certify func(*ecdsa.PrivateKey) *x509.Certificate) *tls.Certificate {
	l.t.Helper()
	key, err := ca.NewKey()
	if err != nil {
		l.t.Fatal(err)
	}
	c := certify(key)
	return &tls.Certificate{Certificate: [][]byte{c.Raw}, PrivateKey: key, Leaf: c}
}

func (l *lab) credential(name string, life time.Duration) *tls.Certificate {
	l.t.Helper()
	return l.key(func(key *ecdsa.PrivateKey) *x509.Certificate {
		c, err := l.book.Issue(name, key.Public(), life)
		if err != nil {
			l.t.Fatal(err)
		}
		return c
	})
}

func (l *lab) client(with *tls.Certificate, serverName string) *http.Client {
	roots := x509.NewCertPool()
	roots.AddCert(l.book.Authority())
	config := &tls.Config{RootCAs: roots, ServerName: serverName}
	if with != nil {
		config.Certificates = []tls.Certificate{*with}
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: config}}
	l.t.Cleanup(client.CloseIdleConnections)
	return client
}

func (l *lab) get(c *http.Client, path string) (int, string, error) {
	response, err := c.Get("https://" + l.address + path)
	if err != nil {
		return 0, "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return response.StatusCode, string(body), err
}

// TestWho: each who is not let in is told why; TLS itself refuses only a server by the wrong name.
func TestWho(t *testing.T) {
	l := newLab(t, transport.Bounds{})
	good, revoked := l.credential("grafana", time.Hour), l.credential("kiali", time.Hour)
	stranger := l.key(func(key *ecdsa.PrivateKey) *x509.Certificate { // the root of a mesh stands for all that it signs
		root, err := ca.NewRoot("mesh.example.com", key, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		return root.Certificate
	})
	if _, err := l.book.Revoke("kiali"); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		why  string
		with *tls.Certificate
		code int
		want string
	}{
		{"who has a credential", good, 200, "read"}, {"nobody", nil, 403, "no client certificate was presented"}, {"who is revoked", revoked, 403, "the certificate was revoked"},
		{"a certificate of the mesh", stranger, 403, "not an observer credential"},
	} {
		if code, body, err := l.get(l.client(test.with, ""), "/metrics"); err != nil || code != test.code || !strings.Contains(body, test.want) {
			t.Errorf("%s: %d %q %v, want %d %q", test.why, code, body, err, test.code, test.want)
		}
	}
	if _, _, err := l.get(l.client(good, observer.ServerName), "/"); err != nil {
		t.Errorf("by the name that every server has: %v", err)
	}
	var wrong x509.HostnameError
	if _, _, err := l.get(l.client(good, "grafana.example.com"), "/"); !errors.As(err, &wrong) {
		t.Errorf("by another name: %v", err)
	}
	client := l.client(good, "")
	request, err := http.NewRequestWithContext(t.Context(), http.MethodDelete, "https://"+l.address+"/", nil)
	if err != nil {
		t.Fatal(err)
	}
	if response, err := client.Do(request); err != nil || response.StatusCode != http.StatusMethodNotAllowed {
		t.Errorf("DELETE: %v, %v", response, err)
	} else {
		response.Body.Close()
	}
	// A connection that is open ends with what it was opened with.
	l.ahead.Store(int64(2 * time.Hour))
	if code, body, err := l.get(client, "/"); err != nil || code != 403 || !strings.Contains(body, "expired at") {
		t.Errorf("after its end: %d %q %v", code, body, err)
	}
}

// TestRevoked: a question that is being answered ends with its credential, and nobody else's does.
func TestRevoked(t *testing.T) {
	l := newLab(t, transport.Bounds{})
	answers := map[string]chan error{}
	for _, name := range []string{"grafana", "kiali"} {
		client, answer := l.client(l.credential(name, time.Hour), ""), make(chan error, 1)
		answers[name] = answer
		go func() {
			_, _, err := l.get(client, "/wait")
			answer <- err
		}()
		<-l.working
	}
	if _, err := l.book.Revoke("grafana"); err != nil {
		t.Fatal(err)
	}
	if err := <-answers["grafana"]; err == nil {
		t.Error("a revoked credential had its answer")
	}
	close(l.hold)
	if err := <-answers["kiali"]; err != nil {
		t.Errorf("another one was cut off: %v", err)
	}
}

// TestShare: one program that asks all the time does not keep another waiting, and is refused what would wait too long.
func TestShare(t *testing.T) {
	l := newLab(t, transport.Bounds{})
	busy, codes := l.client(l.credential("busy", time.Hour), ""), make(chan int, 100)
	for range questions + waiting + 5 {
		go func() {
			code, _, err := l.get(busy, "/wait")
			if err != nil {
				code = -1
			}
			codes <- code
		}()
	}
	for range questions {
		<-l.working
	}
	for range 5 {
		if code := <-codes; code != http.StatusTooManyRequests {
			t.Errorf("one too many: %d", code)
		}
	}
	if code, _, err := l.get(l.client(l.credential("grafana", time.Hour), ""), "/"); code != 200 || err != nil {
		t.Errorf("somebody else: %d, %v", code, err)
	}
	close(l.hold)
	for range questions + waiting {
		if code := <-codes; code != 200 {
			t.Errorf("one that has waited: %d", code)
		}
	}
}

// TestSilent: who connects and says nothing, or half a sentence, is soon put out, and is in nobody's way.
func TestSilent(t *testing.T) {
	l := newLab(t, transport.Bounds{Strangers: 2, Handshake: 2 * time.Second, Visit: 2 * time.Second})
	var silent []net.Conn
	for i := range 10 {
		conn, err := net.Dial("tcp", l.address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if i%2 == 1 { // the beginning of a TLS record
			if _, err := conn.Write([]byte{22, 3, 1}); err != nil {
				t.Fatal(err)
			}
		}
		silent = append(silent, conn)
	}
	if code, _, err := l.get(l.client(l.credential("grafana", time.Hour), ""), "/"); code != 200 || err != nil {
		t.Errorf("among silent ones: %d, %v", code, err)
	}
	for i, conn := range silent {
		if err := conn.SetReadDeadline(time.Now().Add(20 * time.Second)); err != nil {
			t.Fatal(err)
		}
		var timeout net.Error
		if _, err := io.Copy(io.Discard, conn); errors.As(err, &timeout) && timeout.Timeout() {
			t.Errorf("silent connection %d is still open", i)
		}
	}
}
