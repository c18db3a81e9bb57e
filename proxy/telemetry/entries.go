package telemetry

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	dataaccesslogv3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/service/accesslog/v3"
	"golang.org/x/time/rate"

	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/xds/accesslog"
)

// accessLogs is where Envoy's access loggers speak: each on streams of its own, which begin with the log's name. It implements
// accesslogv3.AccessLogServiceServer.
type accessLogs struct {
	accesslogv3.UnimplementedAccessLogServiceServer
	others map[string]func(*accesslogv3.StreamAccessLogsMessage) // by the log's name
	calls  *entries
	bytes  *Collector
}

// StreamAccessLogs takes what one logger says.
func (l *accessLogs) StreamAccessLogs(stream accesslogv3.AccessLogService_StreamAccessLogsServer) error {
	name := ""
	for {
		message, err := stream.Recv()
		if err != nil {
			return err // Envoy makes a new stream when it has something to say
		}
		if id := message.GetIdentifier(); id != nil {
			name = id.GetLogName()
		}
		switch name {
		case traffic.SourceScope, traffic.DestinationScope:
			l.bytes.CountConnections(name, message.GetTcpLogs().GetLogEntry())
			l.bytes.CountStreams(name, message.GetHttpLogs().GetLogEntry())
			l.calls.take(name, message)
		case traffic.GatewayScope:
			l.bytes.CountConnections(name, message.GetTcpLogs().GetLogEntry())
		}
		if take := l.others[name]; take != nil {
			take(message)
		}
	}
}

// entries hands what Envoy says of single calls to whoever wants it. Envoy says something only while keys of its runtime wake it (envoy.Runtime):
// who subscribes sets them, and takes of what others wanted what it wants itself.
type entries struct {
	party    func() traffic.Party
	log      *slog.Logger
	refusals rate.Sometimes

	mu      sync.Mutex // guards readers
	readers map[*Reader]bool
}

// Reader gets entries until it is closed. They are shared: nobody changes one.
type Reader struct {
	of *entries
	C  <-chan *accesslog.Entry
	in chan *accesslog.Entry
	// lost is how many there was no room for.
	lost atomic.Uint64
}

func newEntries(party func() traffic.Party, log *slog.Logger) *entries {
	return &entries{party: party, log: log, refusals: rate.Sometimes{Interval: time.Minute}, readers: map[*Reader]bool{}}
}

// subscribe gives a reader that may be behind by room entries.
func (e *entries) subscribe(room int) *Reader {
	in := make(chan *accesslog.Entry, room)
	r := &Reader{of: e, C: in, in: in}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.readers[r] = true
	return r
}

// Close ends the reader. Nothing comes after it, though C stays open.
func (r *Reader) Close() {
	r.of.mu.Lock()
	defer r.of.mu.Unlock()
	delete(r.of.readers, r)
}

// take reads a message of the named log, if anybody wants it.
func (e *entries) take(name string, message *accesslogv3.StreamAccessLogsMessage) {
	e.mu.Lock()
	wanted := len(e.readers) > 0
	e.mu.Unlock()
	if !wanted {
		return
	}
	self := e.party()
	for _, one := range message.GetHttpLogs().GetLogEntry() {
		if one.GetCommonProperties().GetAccessLogType() != dataaccesslogv3.AccessLogType_DownstreamPeriodic {
			e.hand(accesslog.HTTP(self, name, one))
		}
	}
	for _, one := range message.GetTcpLogs().GetLogEntry() {
		if accesslog.Closed(one) {
			e.hand(accesslog.TCP(self, name, one))
		}
	}
}

func (e *entries) hand(one *accesslog.Entry, err error) {
	if err != nil {
		e.refusals.Do(func() { e.log.Warn("envoy sent an invalid access log entry", "err", err) })
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for r := range e.readers {
		select {
		case r.in <- one:
		default:
			r.lost.Add(1)
		}
	}
}
