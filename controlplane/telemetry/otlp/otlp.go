// Package otlp sends traces and logs on to an OpenTelemetry collector. Whatever becomes of that: what there is no room for is lost, and counted,
// and nobody waits.
//
//	otlp.go      what waits, and how often it is tried    encode.go  spans in OpenTelemetry's form
//	endpoint.go  where it goes: gRPC or HTTP             response.go  rejected items and retry delays
package otlp

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh/traffic"
)

const (
	maxWaiting = 8 << 20 // bytes
	maxMessage = 1 << 20 // bytes, but for one piece that is larger
	// sendLate is how long a collector may take, as OTEL_EXPORTER_OTLP_TIMEOUT has it.
	sendLate = 10 * time.Second
	// tries of one message, the second after firstPause, each other after twice as long.
	tries      = 6
	firstPause = time.Second
)

// kind of a signal.
type kind int

const (
	traces kind = iota
	logs
)

// piece is an encoded TracesData or LogsData. Several are one when they stand one after the other.
type piece struct {
	kind kind
	data []byte
	n    int // spans or records
}

// Sender sends on what it is given. Use New; Run must be called once.
type Sender struct {
	to  endpoint
	log *slog.Logger
	// pause waits, or returns when ctx ends.
	pause   func(ctx context.Context, d time.Duration)
	arrived bell.Bell // rung when something came

	mu      sync.Mutex // guards all below
	waiting []piece
	size    int
	status  Status
}

// Status is how it goes.
type Status struct {
	Endpoint   string
	Sent, Lost uint64 // spans and log records
	// Err is why the last try failed; nil: it did not.
	Err error
}

// New makes a sender.
func New(c Config, log *slog.Logger) (*Sender, error) {
	to, err := c.open()
	if err != nil {
		return nil, err
	}
	return &Sender{to: to, log: log, status: Status{Endpoint: c.Endpoint}, pause: func(ctx context.Context, d time.Duration) {
		select {
		case <-ctx.Done():
		case <-time.After(d):
		}
	}}, nil
}

// Spans takes what a proxy has seen whose workload is self.
func (s *Sender) Spans(self traffic.Party, spans []traffic.Span) {
	s.add(piece{traces, encodeSpans(self, spans), len(spans)})
}

// Logs takes the log records that a proxy's agent has passed on, an encoded LogsData. Who says them is self, whatever is in them.
func (s *Sender) Logs(self traffic.Party, data []byte) error {
	data, n, err := ownLogs(self, data)
	if err == nil && n > 0 {
		s.add(piece{logs, data, n})
	}
	return err
}

func (s *Sender) add(p piece) {
	s.mu.Lock()
	if s.size+len(p.data) <= maxWaiting {
		s.waiting, s.size = append(s.waiting, p), s.size+len(p.data)
	} else {
		s.status.Lost += uint64(p.n)
	}
	s.mu.Unlock()
	s.arrived.Ring()
}

// next takes pieces of one kind that fit into a message.
func (s *Sender) next() (m piece, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.waiting) > 0 {
		p := s.waiting[0]
		if ok && (p.kind != m.kind || len(m.data)+len(p.data) > maxMessage) {
			break
		}
		m, ok = piece{p.kind, append(m.data, p.data...), m.n + p.n}, true
		s.waiting, s.size = s.waiting[1:], s.size-len(p.data)
	}
	return m, ok
}

// Run sends until ctx ends; its error is then nil.
func (s *Sender) Run(ctx context.Context) error {
	defer s.to.close()
	for range s.arrived.Watch(ctx) {
		for m, ok := s.next(); ok && ctx.Err() == nil; m, ok = s.next() {
			s.send(ctx, m)
		}
	}
	return nil
}

// send tries to send one message. One that the collector does not want is not sent again.
func (s *Sender) send(ctx context.Context, m piece) {
	pause := firstPause
	for try := 1; ; try++ {
		limited, cancel := context.WithTimeout(ctx, sendLate)
		err := s.to.send(limited, m.kind, m.data)
		cancel()
		over := err == nil || try == tries || errors.As(err, new(refusal)) || ctx.Err() != nil
		s.tried(m, err, over)
		if over {
			return
		}
		s.pause(ctx, retryDelay(err, pause))
		pause *= 2
	}
}

func (s *Sender) tried(m piece, err error, over bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if (err == nil) != (s.status.Err == nil) {
		if err != nil {
			s.log.Warn("cannot export traces and logs to the OTLP collector", "endpoint", s.status.Endpoint, "err", err)
		} else {
			s.log.Info("the OTLP collector accepts traces and logs again", "endpoint", s.status.Endpoint)
		}
	}
	s.status.Err = err
	if over {
		lost := lostOf(err, m.n)
		s.status.Sent += uint64(m.n - lost)
		s.status.Lost += uint64(lost)
	}
}

// Status tells how it goes.
func (s *Sender) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status
}

// refusal is an error that another try does not help.
type refusal struct{ error }
