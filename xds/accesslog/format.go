package accesslog

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// This file is the vocabulary of access logs: the lines that Istio's proxies write, and of Envoy's operators those that
// there are here (https://www.envoyproxy.io/docs/envoy/v1.40.0/configuration/observability/access_log/usage#command-operators).
//
// Package config reads what people write by it, so that what no line could have is refused when it is applied; the agent,
// which writes the lines, reads the same again.

// DefaultText is Istio's own format of a line.
const DefaultText = `[%START_TIME%] "%REQ(:METHOD)% %REQ(X-ENVOY-ORIGINAL-PATH?:PATH)% %PROTOCOL%" %RESPONSE_CODE% %RESPONSE_FLAGS% ` +
	`%RESPONSE_CODE_DETAILS% %CONNECTION_TERMINATION_DETAILS% "%UPSTREAM_TRANSPORT_FAILURE_REASON%" %BYTES_RECEIVED% %BYTES_SENT% ` +
	`%DURATION% %RESP(X-ENVOY-UPSTREAM-SERVICE-TIME)% "%REQ(X-FORWARDED-FOR)%" "%REQ(USER-AGENT)%" "%REQ(X-REQUEST-ID)%" ` +
	`"%REQ(:AUTHORITY)%" "%UPSTREAM_HOST%" %UPSTREAM_CLUSTER_RAW% %UPSTREAM_LOCAL_ADDRESS% %DOWNSTREAM_LOCAL_ADDRESS% ` +
	`%DOWNSTREAM_REMOTE_ADDRESS% %REQUESTED_SERVER_NAME% %ROUTE_NAME%` + "\n"

// DefaultFields are Istio's own fields of a line in JSON, by name.
func DefaultFields() map[string]string {
	return map[string]string{
		"authority": "%REQ(:AUTHORITY)%", "bytes_received": "%BYTES_RECEIVED%", "bytes_sent": "%BYTES_SENT%",
		"connection_termination_details": "%CONNECTION_TERMINATION_DETAILS%", "downstream_local_address": "%DOWNSTREAM_LOCAL_ADDRESS%",
		"downstream_remote_address": "%DOWNSTREAM_REMOTE_ADDRESS%", "duration": "%DURATION%", "method": "%REQ(:METHOD)%",
		"path": "%REQ(X-ENVOY-ORIGINAL-PATH?:PATH)%", "protocol": "%PROTOCOL%", "request_id": "%REQ(X-REQUEST-ID)%",
		"requested_server_name": "%REQUESTED_SERVER_NAME%", "response_code": "%RESPONSE_CODE%",
		"response_code_details": "%RESPONSE_CODE_DETAILS%", "response_flags": "%RESPONSE_FLAGS%", "route_name": "%ROUTE_NAME%",
		"start_time": "%START_TIME%", "upstream_cluster": "%UPSTREAM_CLUSTER_RAW%", "upstream_host": "%UPSTREAM_HOST%",
		"upstream_local_address": "%UPSTREAM_LOCAL_ADDRESS%", "upstream_service_time": "%RESP(X-ENVOY-UPSTREAM-SERVICE-TIME)%",
		"upstream_transport_failure_reason": "%UPSTREAM_TRANSPORT_FAILURE_REASON%", "user_agent": "%REQ(USER-AGENT)%",
		"x_forwarded_for": "%REQ(X-FORWARDED-FOR)%",
	}
}

// Operators are those that a line can have. Of header fields there are those with a name of their own in what Envoy tells.
var Operators = []string{
	"ACCESS_LOG_TYPE", "BYTES_RECEIVED", "BYTES_SENT", "CONNECTION_TERMINATION_DETAILS", "DOWNSTREAM_LOCAL_ADDRESS",
	"DOWNSTREAM_PEER_URI_SAN", "DOWNSTREAM_REMOTE_ADDRESS", "DURATION", "GRPC_STATUS_NUMBER", "PROTOCOL",
	"REQ(:AUTHORITY)", "REQ(:METHOD)", "REQ(:PATH)", "REQ(USER-AGENT)", "REQ(X-ENVOY-ORIGINAL-PATH)", "REQ(X-FORWARDED-FOR)", "REQ(X-REQUEST-ID)",
	"REQUESTED_SERVER_NAME", "RESP(X-ENVOY-UPSTREAM-SERVICE-TIME)", "RESPONSE_CODE", "RESPONSE_CODE_DETAILS", "RESPONSE_FLAGS", "ROUTE_NAME", "START_TIME", "TRACE_ID",
	"UPSTREAM_CLUSTER", "UPSTREAM_CLUSTER_RAW", "UPSTREAM_HOST", "UPSTREAM_LOCAL_ADDRESS", "UPSTREAM_TRANSPORT_FAILURE_REASON",
}

// MaxFormat bounds a format, in bytes.
const MaxFormat = 8 << 10

// Piece is a part of a line: plain text, or the first of some operators that has a value.
type Piece struct {
	Text      string
	Operators []string // of Operators
	Most      int      // of the value, in bytes; 0: all of it
}

// ParseFormat reads a format. The error names the operator that there is not.
func ParseFormat(format string) ([]Piece, error) {
	if len(format) > MaxFormat {
		return nil, fmt.Errorf("the format is %d bytes, the limit is %d", len(format), MaxFormat)
	}
	var out []Piece
	for format != "" {
		text, rest, found := strings.Cut(format, "%")
		if text != "" {
			out = append(out, Piece{Text: text})
		}
		if !found {
			break
		}
		if strings.HasPrefix(rest, "%") { // "%%" is one
			out, format = append(out, Piece{Text: "%"}), rest[1:]
			continue
		}
		command, after, closed := strings.Cut(rest, "%")
		if !closed {
			return nil, errors.New("a command operator lacks its closing '%'; use %% for a literal percent sign")
		}
		p, err := operator(command)
		if err != nil {
			return nil, err
		}
		out, format = append(out, p), after
	}
	return out, nil
}

// operator reads "NAME", "REQ(X?Y)" or "REQ(X):LENGTH".
func operator(command string) (Piece, error) {
	p := Piece{}
	known := command
	if i := strings.LastIndexByte(command, ':'); i > 0 && i > strings.LastIndexByte(command, ')') {
		most, err := strconv.ParseUint(command[i+1:], 10, 16)
		if err != nil || most == 0 {
			return p, fmt.Errorf("%%%.80s%% has no valid length after its colon", command)
		}
		p.Most, known = int(most), command[:i]
	}
	name, argument, called := strings.Cut(known, "(")
	if !called {
		p.Operators = []string{known}
	} else {
		for _, one := range strings.Split(strings.TrimSuffix(argument, ")"), "?") {
			p.Operators = append(p.Operators, name+"("+strings.ToUpper(one)+")")
		}
	}
	for _, o := range p.Operators {
		if !slices.Contains(Operators, o) {
			return p, fmt.Errorf("command operator %%%.80s%% is not supported", o)
		}
	}
	return p, nil
}

// FormatNames of fields, sorted: the order in which a line has them.
func FormatNames(fields map[string]string) []string { return slices.Sorted(maps.Keys(fields)) }
