package trustlink

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/httpserver"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/store"
)

// servingFile says where and how the bundle is published. It holds the key for web browsers, if there is one.
const servingFile = "endpoint.json"

// listenAgain is the pause after an address from before a restart could not be had.
const listenAgain = 5 * time.Second

// Serving is where and how this cluster publishes its bundle. The zero value is: not at all.
type Serving struct {
	Address string           `json:"address"` // host:port, or :port
	Profile document.Profile `json:"profile"`
	// Certificate with its chain and Key are PEM, for https_web; with https_spiffe the cluster shows one of its own.
	Certificate string `json:"certificate,omitempty"`
	Key         string `json:"key,omitempty"`
}

func (s *Serving) pair() (*tls.Certificate, error) {
	if s.Profile == documentpb.Link_HTTPS_SPIFFE {
		if s.Certificate != "" || s.Key != "" {
			return nil, hint.Wrap(errors.New("serve the bundle: profile https_spiffe uses the cluster's own certificate"), "omit the certificate, or use profile https_web")
		}
		return nil, nil
	}
	c, err := tls.X509KeyPair([]byte(s.Certificate), []byte(s.Key))
	if err != nil {
		return nil, hint.Wrap(fmt.Errorf("serve the bundle: certificate and key for https_web: %w", err), "provide both in PEM format, and include the intermediate CAs in the certificate file")
	}
	return &c, nil
}

// EndpointConfig of an Endpoint. All fields have to be set.
type EndpointConfig struct {
	// Dir keeps what is served, over restarts.
	Dir *store.Dir
	// Document is the present one, nil while the cluster is alone; Self its trust domain.
	Document func() *document.Sealed
	Self     func() mesh.TrustDomain
	// Certificate is the present leaf of path [mesh.PathBundle] with its chain.
	Certificate func() (*tls.Certificate, error)
	Log         *slog.Logger
}

// Endpoint publishes the bundles of this federation's members, for strangers.
type Endpoint struct {
	config EndpointConfig
	asked  chan ask
	shown  atomic.Pointer[shown]
	fault  atomic.Pointer[error]
}

// ask is a Serve under way.
type ask struct {
	serving Serving
	done    chan error // has room for the answer
}

// shown is what is served now. It is immutable.
type shown struct {
	Serving
	web *tls.Certificate // nil: the cluster's own
}

// NewEndpoint makes an Endpoint, which serves while Run runs.
func NewEndpoint(config EndpointConfig) *Endpoint {
	return &Endpoint{config: config, asked: make(chan ask)}
}

// Serving is what is served now; zero: nothing.
func (e *Endpoint) Serving() Serving {
	if s := e.shown.Load(); s != nil {
		return s.Serving
	}
	return Serving{}
}

// Fault is why nothing is served although somebody wants it to be; nil: there is none.
func (e *Endpoint) Fault() error {
	if err := e.fault.Load(); err != nil {
		return *err
	}
	return nil
}

func (e *Endpoint) failed(err error) {
	if before := e.Fault(); before == nil || before.Error() != err.Error() { // it is tried again and again
		e.config.Log.Error("cannot serve the SPIFFE bundle", "err", err, "hint", hint.Of(err))
	}
	e.fault.Store(&err)
}

// Serve changes what is served, and returns when it is so. Of a failure nothing remains.
func (e *Endpoint) Serve(ctx context.Context, s Serving) error {
	a := ask{s, make(chan error, 1)}
	select {
	case e.asked <- a:
		return <-a.done
	case <-ctx.Done():
		return ctx.Err()
	}
}

// server is one that listens. It is owned by Run.
type server struct {
	stop context.CancelFunc
	done chan struct{} // closed when it has ended
}

func (s *server) close() {
	if s != nil {
		s.stop()
		<-s.done
	}
}

// Run serves until ctx ends: first what was served before.
func (e *Endpoint) Run(ctx context.Context) error {
	var now *server
	defer func() { now.close() }()
	kept, err := e.load()
	if err != nil {
		e.failed(err)
	}
	retry := time.NewTimer(0)
	defer retry.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case a := <-e.asked:
			next, err := e.change(ctx, now, a.serving)
			if err == nil {
				now, kept = next, Serving{}
				e.fault.Store(nil)
			}
			a.done <- err
		case <-retry.C:
			if kept.Address == "" {
				continue
			}
			next, err := e.change(ctx, now, kept)
			if err != nil {
				e.failed(err)
				retry.Reset(listenAgain)
				continue
			}
			now, kept = next, Serving{}
			e.fault.Store(nil)
		}
	}
}

func (e *Endpoint) load() (s Serving, err error) {
	data, err := e.config.Dir.Read(servingFile)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	} else if err == nil {
		err = json.Unmarshal(data, &s)
	}
	if err != nil {
		return s, hint.Wrap(fmt.Errorf("%s: %w", e.config.Dir.Path(servingFile), err), "delete the file, then configure the bundle endpoint again with isthmus federation serve-bundle")
	}
	return s, nil
}

// change makes the server of s, which takes the place of now.
func (e *Endpoint) change(ctx context.Context, now *server, s Serving) (*server, error) {
	if s.Address == "" {
		if err := e.config.Dir.Remove(servingFile); err != nil {
			return nil, err
		}
		now.close()
		e.shown.Store(nil)
		return nil, nil
	}
	pair, err := s.pair()
	if err != nil {
		return nil, err
	}
	var listener net.Listener
	if now == nil || s.Address != e.Serving().Address {
		if err := transport.CheckListen(s.Address); err != nil {
			return nil, err
		}
		if listener, err = transport.ListenTCP(ctx, s.Address); err != nil {
			return nil, err
		}
	}
	data, err := json.Marshal(s)
	if err == nil {
		err = e.config.Dir.Write(servingFile, data)
	}
	if err != nil {
		if listener != nil {
			_ = listener.Close()
		}
		return nil, err
	}
	e.shown.Store(&shown{s, pair})
	if listener == nil {
		return now, nil // handshakes from now on see what is shown
	}
	now.close()
	return e.start(ctx, listener), nil
}

func (e *Endpoint) start(ctx context.Context, l net.Listener) *server {
	config := httpserver.Config{
		Handler: http.HandlerFunc(e.answer), ReadTimeout: 5 * time.Second, WriteTimeout: 10 * time.Second, IdleTimeout: 5 * time.Second,
		MaxHeaderBytes: 8 << 10, Log: e.config.Log,
		TLS: &tls.Config{MinVersion: tls.VersionTLS12, GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			if s := e.shown.Load(); s != nil && s.web != nil {
				return s.web, nil
			}
			return e.config.Certificate()
		}},
	}
	// All of them are strangers.
	guarded := transport.NewGuard(transport.Bounds{Strangers: 256}, e.config.Log).Listener(l)
	ctx, stop := context.WithCancel(ctx)
	s := &server{stop: stop, done: make(chan struct{})}
	go func() {
		defer close(s.done)
		if err := httpserver.Serve(ctx, guarded, config); err != nil {
			e.failed(err)
		}
	}()
	return s
}

// answer gives the bundle of this cluster's trust domain, or of the member's that the path names.
func (e *Endpoint) answer(w http.ResponseWriter, r *http.Request) {
	d := e.config.Document()
	if d == nil {
		http.Error(w, "this cluster has not joined a federation", http.StatusNotFound)
		return
	}
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.Header().Set("Allow", "GET, HEAD")
		http.Error(w, "only GET and HEAD are allowed", http.StatusMethodNotAllowed)
		return
	}
	td := mesh.TrustDomain(strings.TrimPrefix(r.URL.Path, "/"))
	if td == "" {
		td = e.config.Self()
	}
	b, err := d.BundleOf(td)
	var data []byte
	if err == nil {
		data, err = b.JWKS()
	}
	if err != nil {
		http.Error(w, "no member has that trust domain", http.StatusNotFound)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Content-Length", strconv.Itoa(len(data)))
	_, _ = w.Write(data)
}
