package telemetry

import (
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	dataaccesslogv3 "github.com/envoyproxy/go-control-plane/envoy/data/accesslog/v3"
	accesslogv3 "github.com/envoyproxy/go-control-plane/envoy/service/accesslog/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"isthmus.dev/isthmus/mesh/traffic"
)

// oneMessage is a stream of Envoy's that ends after a message.
type oneMessage struct {
	accesslogv3.AccessLogService_StreamAccessLogsServer
	message *accesslogv3.StreamAccessLogsMessage
}

func (s *oneMessage) Recv() (*accesslogv3.StreamAccessLogsMessage, error) {
	message := s.message
	if s.message = nil; message == nil {
		return nil, io.EOF
	}
	return message, nil
}

func TestLongConnectionsAreCountedButLoggedOnce(t *testing.T) {
	report := func(id string, kind dataaccesslogv3.AccessLogType, age time.Duration, received uint64) *dataaccesslogv3.TCPAccessLogEntry {
		return &dataaccesslogv3.TCPAccessLogEntry{
			ConnectionProperties: &dataaccesslogv3.ConnectionProperties{ReceivedBytes: received},
			CommonProperties: &dataaccesslogv3.AccessLogCommon{
				StreamId: id, AccessLogType: kind, StartTime: timestamppb.New(time.Unix(1e9, 0)), Duration: durationpb.New(age),
				CustomTags: map[string]string{traffic.EntryTag: "tcp/ledger.shop.svc.cluster.local\n\n-\n\n\n"},
			},
		}
	}
	const periodic, end = dataaccesslogv3.AccessLogType_TcpPeriodic, dataaccesslogv3.AccessLogType_TcpConnectionEnd
	for log, lines := range map[string]int{traffic.SourceScope: 2, traffic.DestinationScope: 2, traffic.GatewayScope: 0} {
		p := New(Config{Party: func() traffic.Party { return traffic.Party{} }, Log: slog.New(slog.DiscardHandler)})
		reader := p.Subscribe(10)
		_ = (&accessLogs{calls: p.entries, bytes: p.collector}).StreamAccessLogs(&oneMessage{message: &accesslogv3.StreamAccessLogsMessage{
			Identifier: &accesslogv3.StreamAccessLogsMessage_Identifier{LogName: log},
			LogEntries: &accesslogv3.StreamAccessLogsMessage_TcpLogs{TcpLogs: &accesslogv3.StreamAccessLogsMessage_TCPAccessLogEntries{LogEntry: []*dataaccesslogv3.TCPAccessLogEntry{
				report("short", end, traffic.LongConnection-time.Nanosecond, 5000), // Envoy's statistics have it
				report("open", periodic, 0, 1),                                     // Envoy omits the duration of an open connection
				report("closed", periodic, 0, 10),
				report("closed", end, traffic.LongConnection, 30),
			}}},
		}})
		var received float64
		for _, f := range p.collector.Families() {
			if strings.HasSuffix(f.GetName(), "received_bytes_total") {
				for _, m := range f.Metric {
					received += m.GetCounter().GetValue()
				}
			}
		}
		if received != 31 || len(reader.C) != lines {
			t.Errorf("%s: %g bytes and %d log entries, want 31 and %d", log, received, len(reader.C), lines)
		}
	}
}
