package intake

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/api/rpc/workloadrpc"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/telemetry/trace"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/trust/identity"
)

// SignalsConfig is like [Config]. All fields are required.
type SignalsConfig struct {
	Caller func(context.Context) (identity.Record, error)
	Party  func(identity.Record) (p traffic.Party, registered bool)
	// Spans takes what a proxy has seen of requests.
	Spans func(self traffic.Party, spans []traffic.Span)
	// Logs takes its log records, an encoded LogsData.
	Logs func(self traffic.Party, data []byte) error
	Log  *slog.Logger
}

// Signals serves workloadrpc.Signals. Use NewSignals.
type Signals struct {
	workloadrpc.UnimplementedSignalsServer
	config SignalsConfig
	losses rate.Sometimes

	mu        sync.Mutex // guards unwritten
	unwritten Unwritten
}

// Unwritten are calls that access logs of this cluster's proxies should have, and have not.
type Unwritten struct {
	Calls uint64 // since the start
	// At is when the last of them were told of, by whose proxy, and Why they are missing.
	At       time.Time
	Workload string
	Why      string
}

// maxWhy bounds what a proxy gives as its reason, in bytes.
const maxWhy = 256

// Unwritten tells of them.
func (s *Signals) Unwritten() Unwritten {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unwritten
}

// NewSignals makes a server.
func NewSignals(c SignalsConfig) *Signals {
	return &Signals{config: c, losses: rate.Sometimes{Interval: time.Minute}}
}

// Tell takes what one agent has. It never refuses what makes no sense: the agent would send it again.
func (s *Signals) Tell(ctx context.Context, r *workloadpb.SignalsRequest) (*workloadpb.SignalsResponse, error) {
	proxy, err := s.config.Caller(ctx)
	if err != nil {
		return nil, err
	}
	self, _ := s.config.Party(proxy)
	if n := r.GetUnwritten(); n > 0 {
		reason := r.GetUnwrittenWhy()
		s.mu.Lock()
		s.unwritten = Unwritten{s.unwritten.Calls + n, time.Now(), self.String(), strings.ToValidUTF8(reason[:min(len(reason), maxWhy)], "")}
		s.mu.Unlock()
	}
	spans, refused, why := trace.Read(self, r.GetSpans())
	if len(spans) > 0 {
		s.config.Spans(self, spans)
	}
	if len(r.GetLogs()) > 0 {
		why = errors.Join(why, s.config.Logs(self, r.GetLogs()))
	}
	if why != nil || r.GetLost() > 0 {
		s.losses.Do(func() {
			s.config.Log.Warn("spans or log records from a proxy were dropped", "workload", self.String(), "refused", refused, "lost", r.GetLost(), "err", why)
		})
	}
	return &workloadpb.SignalsResponse{}, nil
}
