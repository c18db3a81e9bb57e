package adminrpc

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"isthmus.dev/isthmus/internal/hint"
)

// This file asks a control plane how it was at an earlier time.
//
// [ParseAsOf] reads what people say of a time, and [AsOf] has every question that can be asked about the past asked about that one. So the time is
// said once, and not by each who asks.

// timeFields name the time that a request is about, in milliseconds since 1970; 0 is now.
var timeFields = []protoreflect.Name{"at_unix_ms", "end_unix_ms", "to_unix_ms"}

// Undated is the option of a unary call whose result is valid for any time. [AsOf] passes such a call unchanged.
type Undated struct{ grpc.EmptyCallOption }

// ErrNoHistory rejects a request about the past for data that exists only for the present.
var ErrNoHistory = hint.Wrap(hint.Code(status.Error(codes.FailedPrecondition, "this data has no history"), "no_past"),
	"omit the time to get the current data")

// ParseAsOf reads a time: RFC 3339, or how long ago it was ("10m"). Nothing, and "now", is the zero time.
func ParseAsOf(text string, now time.Time) (time.Time, error) {
	if text == "" || text == "now" {
		return time.Time{}, nil
	}
	if ago, err := time.ParseDuration(text); err == nil {
		if ago < 0 {
			return time.Time{}, fmt.Errorf("%s ago is not in the past", text)
		}
		return now.Add(-ago), nil
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return time.Time{}, hint.Wrap(fmt.Errorf("invalid time %q", text), "use a duration such as 10m, or a timestamp such as "+now.UTC().Format(time.RFC3339))
	}
	return at, nil
}

// AsOf is a connection on which questions are about a time; of the zero time it is conn itself. What cannot be asked about the past is refused.
func AsOf(conn grpc.ClientConnInterface, at time.Time) grpc.ClientConnInterface {
	if at.IsZero() {
		return conn
	}
	return then{conn, at.UnixMilli()}
}

type then struct {
	grpc.ClientConnInterface
	at int64
}

// Invoke implements [grpc.ClientConnInterface].
func (t then) Invoke(ctx context.Context, method string, request, answer any, options ...grpc.CallOption) error {
	if !slices.Contains(options, grpc.CallOption(Undated{})) {
		var err error
		if request, err = t.date(request); err != nil {
			return err
		}
	}
	return t.ClientConnInterface.Invoke(ctx, method, request, answer, options...)
}

// NewStream implements [grpc.ClientConnInterface].
func (t then) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := t.ClientConnInterface.NewStream(ctx, desc, method, options...)
	if err != nil {
		return nil, err
	}
	return question{stream, t}, nil
}

// question is a stream of which what is asked is about a time.
type question struct {
	grpc.ClientStream
	then
}

// SendMsg implements [grpc.ClientStream].
func (q question) SendMsg(request any) error {
	dated, err := q.date(request)
	if err != nil {
		return err
	}
	return q.ClientStream.SendMsg(dated)
}

// date returns a copy of a request with the time set.
func (t then) date(request any) (any, error) {
	m, ok := request.(proto.Message)
	if !ok {
		return nil, ErrNoHistory
	}
	for _, name := range timeFields {
		if field := m.ProtoReflect().Descriptor().Fields().ByName(name); field != nil {
			m = proto.Clone(m)
			m.ProtoReflect().Set(field, protoreflect.ValueOfInt64(t.at))
			return m, nil
		}
	}
	return nil, ErrNoHistory
}
