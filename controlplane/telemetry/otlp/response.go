package otlp

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	logscollectorpb "go.opentelemetry.io/proto/otlp/collector/logs/v1"
	tracecollectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// How a collector's responses are read: https://opentelemetry.io/docs/specs/otlp/.

// maxRetryDelay limits the delay that a collector can request, because nothing is exported meanwhile.
const maxRetryDelay = 5 * time.Minute

// partialSuccess is a response in which the collector rejected some items. The message must not be sent again.
type partialSuccess struct {
	rejected int64
	message  string
}

func (p partialSuccess) Error() string {
	return fmt.Sprintf("the collector rejected %d spans or log records of a batch: %.200q", p.rejected, p.message)
}

// throttled is a retryable error for which the collector requested a delay.
type throttled struct {
	error
	delay time.Duration
}

// readExportResponse returns an error if the encoded response of a successful export reports rejected items.
// An unreadable body counts as full success, as the status said.
func readExportResponse(k kind, body []byte) error {
	var partial partialSuccess
	if k == logs {
		var response logscollectorpb.ExportLogsServiceResponse
		if proto.Unmarshal(body, &response) == nil {
			partial = partialSuccess{response.GetPartialSuccess().GetRejectedLogRecords(), response.GetPartialSuccess().GetErrorMessage()}
		}
	} else {
		var response tracecollectorpb.ExportTraceServiceResponse
		if proto.Unmarshal(body, &response) == nil {
			partial = partialSuccess{response.GetPartialSuccess().GetRejectedSpans(), response.GetPartialSuccess().GetErrorMessage()}
		}
	}
	if partial.rejected <= 0 {
		return nil
	}
	return refusal{partial}
}

// lostOf returns how many of a message's n items are lost when its last attempt ended with err.
func lostOf(err error, n int) int {
	var final refusal
	var partial partialSuccess
	switch {
	case err == nil:
		return 0
	case errors.As(err, &final) && errors.As(final.error, &partial):
		return int(min(partial.rejected, int64(n)))
	}
	return n
}

// retryAfter reads the Retry-After header: seconds or a date (RFC 9110, section 10.2.3). It returns 0 if there is none.
func retryAfter(header http.Header) time.Duration {
	value := header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil || errors.Is(err, strconv.ErrRange) {
		return time.Duration(seconds) * time.Second
	}
	at, err := http.ParseTime(value)
	if err != nil {
		return 0
	}
	if now, err := http.ParseTime(header.Get("Date")); err == nil {
		return at.Sub(now)
	}
	return time.Until(at)
}

// classifyGRPC marks a failed export as final, or as retryable with the delay that the collector requested.
func classifyGRPC(err error) error {
	st := status.Convert(err)
	if !slices.Contains(again, st.Code()) {
		return refusal{err}
	}
	for _, detail := range st.Details() {
		if info, ok := detail.(*errdetails.RetryInfo); ok {
			return throttled{err, info.GetRetryDelay().AsDuration()}
		}
	}
	if st.Code() == codes.ResourceExhausted { // retryable only with RetryInfo
		return refusal{err}
	}
	return err
}

// retryDelay returns the pause before the next attempt: the backoff, or longer if the collector requested it.
func retryDelay(err error, backoff time.Duration) time.Duration {
	var t throttled
	if errors.As(err, &t) {
		return max(backoff, min(t.delay, maxRetryDelay))
	}
	return backoff
}
