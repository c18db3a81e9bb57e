package admin

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/internal/hint"
)

// longestHistory limits a window that Prometheus completes.
const longestHistory = 366 * 24 * time.Hour

// recorded is a window that Prometheus has completed. It implements [Traffic] for the one request that asked for it.
type recorded struct{ window telemetry.Window }

func (r recorded) Window(time.Time, time.Duration) telemetry.Window { return r.window }

func (r recorded) Around(time.Time, time.Duration, time.Duration) telemetry.Window { return r.window }

// trafficOver returns the length of a request's window, and its moment. If the window begins before the control plane's own
// metrics do, the moment's traffic is [recorded].
func (s *meshServer) trafficOver(ctx context.Context, r interface {
	GetWindowMs() int64
	GetAtUnixMs() int64
}) (time.Duration, *moment, error) {
	queries, _ := s.config.Telemetry.Queries.(*telemetry.Queries)
	long := queries != nil && queries.Older != nil && r.GetAtUnixMs() == 0
	window, err := s.window(r.GetWindowMs())
	if ms := r.GetWindowMs(); long && ms > longestWindow.Milliseconds() && ms <= longestHistory.Milliseconds() {
		window, err = time.Duration(ms)*time.Millisecond, nil
	}
	if err != nil {
		return 0, nil, err
	}
	m, err := s.config.moment(r)
	if err != nil || !long {
		return window, m, err
	}
	switch w, ok, err := queries.History(ctx, time.Now(), window); {
	case ok:
		m.traffic = recorded{w}
	case err != nil && window > longestWindow: // a shorter window is served without it, and its span says so
		err = hint.Code(status.Error(codes.FailedPrecondition, telemetry.Missing(err).Error()), "prometheus_unavailable")
		return 0, nil, hint.Wrapf(err, "check the control plane's --prometheus-url, or use a window of at most %v", longestWindow)
	}
	return window, m, nil
}

// estimated reports whether some counts are Prometheus's estimates, whose differences do not show lost requests.
func (m *moment) estimated() bool {
	_, is := m.traffic.(recorded)
	return is
}

// marked adds the warning of Prometheus to a response.
func (m *moment) marked(r *adminpb.StatResponse) *adminpb.StatResponse {
	if history, is := m.traffic.(recorded); is {
		r.Warning = history.window.Warning
	}
	return r
}
