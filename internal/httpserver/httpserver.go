// Package httpserver runs HTTP servers with common timeouts and stops them when their context ends.
package httpserver

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"
)

// Config describes a server. Only Handler is required.
type Config struct {
	Handler http.Handler
	// Log receives panics as errors, and connection errors at debug level; nil discards them.
	Log *slog.Logger
	// TLS makes the server terminate TLS.
	TLS *tls.Config
	// ReadTimeout and WriteTimeout limit a whole request and a whole response; 0 means no limit, as streams need.
	// Request headers always have 5 s, or ReadTimeout if it is set.
	ReadTimeout, WriteTimeout time.Duration
	// IdleTimeout closes unused connections; 0 means 2 minutes, longer than Go's and Prometheus's clients keep them. Negative means never.
	IdleTimeout time.Duration
	// MaxHeaderBytes limits the request line and headers; 0 means 64 KiB.
	MaxHeaderBytes int
	// Grace is how long requests in flight may continue after the context ends; 0 closes them at once.
	Grace time.Duration
	// Tune changes other fields of the server before it starts.
	Tune func(*http.Server)
}

// New returns the server that Serve runs, for callers that control its lifetime themselves.
func New(c Config) *http.Server {
	s := &http.Server{
		Handler: c.Handler, TLSConfig: c.TLS, MaxHeaderBytes: cmp.Or(c.MaxHeaderBytes, 64<<10),
		ReadHeaderTimeout: cmp.Or(c.ReadTimeout, 5*time.Second), ReadTimeout: c.ReadTimeout, WriteTimeout: c.WriteTimeout, IdleTimeout: cmp.Or(c.IdleTimeout, 2*time.Minute),
		ErrorLog: log.New(errorLog{cmp.Or(c.Log, slog.New(slog.DiscardHandler))}, "", 0),
	}
	if c.Tune != nil {
		c.Tune(s)
	}
	return s
}

// errorLog sorts the lines of net/http. Any client can cause a connection error, but a panic is a bug.
type errorLog struct{ log *slog.Logger }

func (e errorLog) Write(line []byte) (int, error) {
	text, level := strings.TrimSpace(string(line)), slog.LevelDebug
	if strings.HasPrefix(text, "http: panic") || strings.HasPrefix(text, "http2: panic") {
		level = slog.LevelError
	}
	e.log.Log(context.Background(), level, text)
	return len(line), nil
}

// Serve serves l until ctx ends, and then returns nil.
func Serve(ctx context.Context, l net.Listener, c Config) (err error) {
	s, stopped := New(c), make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(stopped)
		if c.Grace > 0 {
			grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.Grace)
			defer cancel()
			_ = s.Shutdown(grace) // Close ends what is left
		}
		_ = s.Close()
	})
	if c.TLS != nil {
		err = s.ServeTLS(l, "", "")
	} else {
		err = s.Serve(l)
	}
	if !stop() {
		<-stopped
	}
	if errors.Is(err, http.ErrServerClosed) || ctx.Err() != nil {
		return nil
	}
	return err
}
