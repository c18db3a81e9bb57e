package httpserver

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestRequestInFlightSurvivesShutdownOnlyWithGrace(t *testing.T) {
	for _, grace := range []time.Duration{0, time.Hour} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		draining, served := make(chan struct{}), make(chan error)
		go func() {
			served <- Serve(ctx, l, Config{
				Grace: grace,
				Tune:  func(s *http.Server) { s.RegisterOnShutdown(func() { close(draining) }) },
				Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					cancel()
					select {
					case <-draining:
						io.WriteString(w, "done")
					case <-r.Context().Done():
					}
				}),
			})
		}()
		response, err := http.Get("http://" + l.Addr().String())
		if err == nil {
			response.Body.Close()
		}
		if completed := err == nil; completed != (grace > 0) {
			t.Errorf("grace %s: the request ended with %v", grace, err)
		}
		if err := <-served; err != nil {
			t.Errorf("grace %s: Serve returned %v, want nil", grace, err)
		}
		cancel()
	}
}

func TestListenerFailureIsReturned(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l.Close()
	if Serve(t.Context(), l, Config{Handler: http.NotFoundHandler()}) == nil {
		t.Error("Serve returned nil for a closed listener")
	}
}

func TestPanicIsLoggedAsAnError(t *testing.T) {
	var logged strings.Builder
	server := httptest.NewUnstartedServer(nil)
	server.Config = New(Config{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("a bug") }), Log: slog.New(slog.NewTextHandler(&logged, nil))})
	server.Start()
	if _, err := http.Get(server.URL); err == nil {
		t.Error("the request succeeded")
	}
	server.Close()
	if !strings.Contains(logged.String(), "level=ERROR") || !strings.Contains(logged.String(), "a bug") {
		t.Errorf("logged %q", &logged)
	}
}
