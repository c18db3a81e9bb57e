package auth

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// throttling is an API server that allows everything, after it has throttled some requests.
type throttling struct {
	retryAfter          string
	throttled, requests int
}

func (s *throttling) RoundTrip(*http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if s.requests++; s.requests <= s.throttled {
		w.Header().Set("Retry-After", s.retryAfter)
		w.WriteHeader(http.StatusTooManyRequests)
	} else {
		respond(w, map[string]any{"status": map[string]bool{"allowed": true}})
	}
	return w.Result(), nil
}

func TestThrottledReviewIsRepeated(t *testing.T) {
	k := apiServer(t, new(atomic.Pointer[[]string]))
	for _, c := range []struct {
		why      string
		server   throttling
		requests int
		allowed  bool
		waited   time.Duration // at least, in fake time
	}{
		{"without a pause", throttling{throttled: 1}, 2, true, 0},
		{"with a pause", throttling{retryAfter: "2", throttled: 3}, 4, true, 6 * time.Second},
		{"without end", throttling{retryAfter: "1", throttled: 100}, 4, false, 0},
		{"for too long", throttling{retryAfter: "60", throttled: 1}, 1, false, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			k.Client = &http.Client{Transport: &c.server}
			began := time.Now()
			allowed, err := k.allows(t.Context(), identity{Name: "ann"}, viewAction, "shop")
			if allowed != c.allowed || (err == nil) != c.allowed || c.server.requests != c.requests || time.Since(began) < c.waited {
				t.Errorf("%s: %v, %v after %d requests and %s", c.why, allowed, err, c.server.requests, time.Since(began))
			}
		})
	}
}
