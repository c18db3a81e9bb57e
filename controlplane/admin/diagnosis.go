package admin

import (
	"context"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry/stat"
)

// diagnose returns a service's failures and dependencies. Requests for all services share one index.
func (s *meshServer) diagnose(ctx context.Context, r *adminpb.StatRequest, m *moment, window time.Duration) *adminpb.StatResponse {
	s.look(ctx, m)
	sums := s.sums.get(time.Now(), question{at: r.GetAtUnixMs(), window: window, why: true}, func(now time.Time) (sums, int) {
		w := m.traffic.Window(m.asOf(now), window)
		return sums{span: w.Span, index: stat.NewDiagnosis(w, s.reported(m, window, now))}, w.Most
	})
	service := stat.Service{Namespace: r.GetNamespace(), Name: r.GetName()}
	return &adminpb.StatResponse{SpanMs: sums.span.Milliseconds(), Diagnosis: sums.index.Of(service)}
}
