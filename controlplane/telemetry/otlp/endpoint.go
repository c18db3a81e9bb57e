package otlp

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/emptypb"

	"isthmus.dev/isthmus/internal/hint"
)

// Config says where signals go.
type Config struct {
	// Endpoint is grpc://host:4317, or http://host:4318 or https://host:4318 with a path if the collector wants one.
	Endpoint string
	// Headers are sent with each message, as "key=value,key=value" with what is special there escaped as in URLs.
	Headers string
	// CA is a file with the authorities of the collector, PEM; empty: the system's.
	CA string
	// Insecure sends by gRPC without TLS. With http it is the scheme that says so.
	Insecure bool
}

// FromEnvironment fills in what is left open, by OpenTelemetry's names
// (https://opentelemetry.io/docs/specs/otel/protocol/exporter/). The endpoint is not among it: nothing is sent that nobody has asked for here.
func (c Config) FromEnvironment(env func(string) string) Config {
	if c.Headers == "" {
		c.Headers = env("OTEL_EXPORTER_OTLP_HEADERS")
	}
	if c.CA == "" {
		c.CA = env("OTEL_EXPORTER_OTLP_CERTIFICATE")
	}
	c.Insecure = c.Insecure || strings.EqualFold(env("OTEL_EXPORTER_OTLP_INSECURE"), "true")
	return c
}

// endpoint takes messages. Its errors are refusals if another try does not help.
type endpoint interface {
	send(ctx context.Context, k kind, data []byte) error
	close()
}

// open prepares the endpoint; it connects to nothing.
func (c Config) open() (endpoint, error) {
	wrong := func(err error) error {
		return hint.Wrap(fmt.Errorf("--otlp-endpoint %q: %w", c.Endpoint, err), "use grpc://HOST:4317, http://HOST:4318 or https://HOST:4318")
	}
	at, err := url.Parse(c.Endpoint)
	if err != nil {
		return nil, wrong(err)
	}
	if at.Host == "" {
		return nil, wrong(errors.New("the host is missing"))
	}
	fields, err := readHeaders(c.Headers)
	if err != nil {
		return nil, err
	}
	security := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.CA != "" {
		pem, err := os.ReadFile(c.CA)
		if err != nil {
			return nil, fmt.Errorf("read the collector's CA bundle: %w", err)
		}
		if security.RootCAs = x509.NewCertPool(); !security.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("read the collector's CA bundle: no certificate in %s", c.CA)
		}
	}
	switch at.Scheme {
	case "http", "https":
		return &byHTTP{strings.TrimSuffix(at.String(), "/"), fields, &http.Client{Transport: &http.Transport{TLSClientConfig: security, Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true}}}, nil
	case "grpc":
		secured := credentials.NewTLS(security)
		if c.Insecure {
			secured = insecure.NewCredentials()
		}
		conn, err := grpc.NewClient(at.Host, grpc.WithTransportCredentials(secured))
		if err != nil {
			return nil, wrong(err)
		}
		return &byGRPC{conn, fields}, nil
	}
	return nil, wrong(errors.New("unsupported scheme"))
}

// readHeaders reads OTEL_EXPORTER_OTLP_HEADERS. Their values may be secrets: no error has them.
func readHeaders(text string) (map[string]string, error) {
	out := map[string]string{}
	for i, part := range strings.Split(text, ",") {
		if strings.TrimSpace(part) == "" {
			continue
		}
		key, value, found := strings.Cut(part, "=")
		value, err := url.PathUnescape(strings.TrimSpace(value))
		if key = strings.ToLower(strings.TrimSpace(key)); !found || err != nil || key == "" || strings.ContainsAny(key+value, "\r\n\x00") {
			return nil, fmt.Errorf("header %d of OTEL_EXPORTER_OTLP_HEADERS is not key=value", i+1)
		}
		out[key] = value
	}
	return out, nil
}

type byHTTP struct {
	url    string
	fields map[string]string
	client *http.Client
}

func (e *byHTTP) close() { e.client.CloseIdleConnections() }

func (e *byHTTP) send(ctx context.Context, k kind, data []byte) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url+map[kind]string{traces: "/v1/traces", logs: "/v1/logs"}[k], bytes.NewReader(data))
	if err != nil {
		return refusal{err}
	}
	for name, value := range e.fields {
		r.Header.Set(name, value)
	}
	r.Header.Set("Content-Type", "application/x-protobuf")
	response, err := e.client.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(io.LimitReader(response.Body, 64<<10)) // the status counts even if the body is cut off
	switch {
	case response.StatusCode < 300:
		return readExportResponse(k, body)
	case slices.Contains([]int{http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}, response.StatusCode):
		return throttled{fmt.Errorf("the collector returned %s", response.Status), retryAfter(response.Header)}
	}
	return refusal{fmt.Errorf("the collector returned %s", response.Status)}
}

type byGRPC struct {
	conn   *grpc.ClientConn
	fields map[string]string
}

func (e *byGRPC) close() { _ = e.conn.Close() }

// again are the codes after which OpenTelemetry has a message sent again.
var again = []codes.Code{codes.Canceled, codes.DeadlineExceeded, codes.ResourceExhausted, codes.Aborted, codes.OutOfRange, codes.Unavailable, codes.DataLoss}

func (e *byGRPC) send(ctx context.Context, k kind, data []byte) error {
	var request, response emptypb.Empty
	request.ProtoReflect().SetUnknown(data) // the request of an export has the fields of what was encoded
	method := map[kind]string{
		traces: "/opentelemetry.proto.collector.trace.v1.TraceService/Export", logs: "/opentelemetry.proto.collector.logs.v1.LogsService/Export",
	}[k]
	err := e.conn.Invoke(metadata.NewOutgoingContext(ctx, metadata.New(e.fields)), method, &request, &response)
	if err != nil {
		return classifyGRPC(err)
	}
	return readExportResponse(k, response.ProtoReflect().GetUnknown())
}
