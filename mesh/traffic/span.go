package traffic

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
)

// SpanTag is the tag of Envoy's spans with all that is ours, with a space between: the scope, the values of the tags that this side's calls
// are counted by, and the name of the route.
const SpanTag = "isthmus"

// TriedTag has, at the caller, the addresses that a request was sent to: one, and one more for each retry.
const TriedTag = "isthmus.tried"

// OwnTag begins the names of the tags that a Telemetry has wished for, on the way from an agent to its control plane. So they cannot be taken for
// what Envoy says.
const OwnTag = "tag:"

// MaxTags is how many of those a span has at most, MaxTag how many bytes the name or the value of one.
const (
	MaxTags = 32
	MaxTag  = maxSpanText
)

// TraceID names a request with all that it led to, as the header traceparent has it.
type TraceID [16]byte

func (id TraceID) String() string { return hex.EncodeToString(id[:]) }

// ParseTraceID reads what [TraceID.String] gives.
func ParseTraceID(text string) (id TraceID, err error) {
	if n, err := hex.Decode(id[:], []byte(text)); len(text) != 2*len(id) || err != nil || n != len(id) || id == (TraceID{}) {
		return TraceID{}, fmt.Errorf("%.80q is not a trace ID: expected 32 hexadecimal digits", text)
	}
	return id, nil
}

// SpanID names a span of a trace; zero: none.
type SpanID [8]byte

func (id SpanID) String() string { return hex.EncodeToString(id[:]) }

// Span is what one proxy saw of one request. Its series says who called whom, and how it ended.
type Span struct {
	Trace      TraceID
	ID, Parent SpanID
	Series
	Start time.Time
	Took  time.Duration
	// Method and Path are of the request, without a query; Route is the name of the rule's route that it took.
	Method, Path, Route string
	// Tried is where the caller sent it, one after the other, until somebody answered: "10.0.0.7:8080, west slot 0". Slots are of other clusters,
	// behind their gateways.
	Tried string
	// RequestID is that of the header x-request-id, which logs have too.
	RequestID string
	// Tags are those that a Telemetry has wished for, by name.
	Tags []Label
}

// Name is for people.
func (s *Span) Name() string {
	name := strings.TrimSpace(s.Method + " " + string(s.Service))
	return cmp.Or(name, string(s.Protocol))
}

// Self is whose proxy saw it.
func (s *Span) Self() *Party {
	if s.Reporter == Destination {
		return &s.Destination
	}
	return &s.Source
}

// Peer is who was at the other end.
func (s *Span) Peer() *Party {
	if s.Reporter == Destination {
		return &s.Source
	}
	return &s.Destination
}

// Process is what programs for traces call the service that the span is of, as Istio does: "reviews.shop".
func (s *Span) Process() string {
	self := s.Self()
	return cmp.Or(self.App, self.Workload, unknown) + "." + self.Namespace
}

// Kind is OpenTelemetry's, in small letters.
func (s *Span) Kind() string {
	if s.Reporter == Destination {
		return "server"
	}
	return "client"
}

// Attributes are what there is to say besides, by OpenTelemetry's names where there are any
// (https://opentelemetry.io/docs/specs/semconv/http/http-spans/). A tag of a Telemetry stands for what would have its name.
func (s *Span) Attributes() []Label {
	out := []Label{
		{"http.request.method", s.Method}, {"url.path", s.Path}, {"http.response.status_code", ""}, {"rpc.grpc.status_code", s.GRPC}, {"http.request.header.x-request-id", s.RequestID},
		{"isthmus.service", string(s.Service)}, {"isthmus.route", s.Route}, {"isthmus.tried", s.Tried}, {"isthmus.response_flags", s.Flags},
		{"isthmus.source.cluster", string(s.Source.Cluster)}, {"isthmus.source.workload", s.Source.Workload}, {"isthmus.source.principal", s.Source.Principal},
		{"isthmus.destination.cluster", string(s.Destination.Cluster)}, {"isthmus.destination.workload", s.Destination.Workload}, {"isthmus.destination.principal", s.Destination.Principal},
	}
	if s.Code != 0 {
		out[2].Value = strconv.Itoa(int(s.Code))
	}
	out = slices.DeleteFunc(out, func(l Label) bool {
		return l.Value == "" || slices.ContainsFunc(s.Tags, func(t Label) bool { return t.Name == l.Name })
	})
	return append(out, s.Tags...)
}

// maxSpanText bounds each text of a span that anybody can choose, in bytes.
const maxSpanText = 256

// longest is more than a request lasts.
const longestSpan = 366 * 24 * time.Hour

// Validate says what of a span [ReadSpan] never gives.
func (s *Span) Validate() error {
	if s.Trace == (TraceID{}) || s.ID == (SpanID{}) {
		return errors.New("span has no ID")
	}
	if s.Took < 0 || s.Took > longestSpan || s.Start.Unix() <= 0 || s.Start.Year() > 9999 {
		return fmt.Errorf("span has an invalid start time %d or duration %v", s.Start.Unix(), s.Took)
	}
	for _, text := range []string{s.Method, s.Path, s.Route, s.Tried, s.RequestID} {
		if text != clean(text) {
			return fmt.Errorf("span has the invalid value %.80q", text)
		}
	}
	if len(s.Tags) > MaxTags {
		return fmt.Errorf("span has too many tags: %d", len(s.Tags))
	}
	for i, t := range s.Tags {
		if t.Name == "" || t.Name != clean(t.Name) || t.Value != clean(t.Value) || i > 0 && s.Tags[i-1].Name >= t.Name {
			return fmt.Errorf("span has the invalid tag %.80q: %.80q", t.Name, t.Value)
		}
	}
	return s.Series.Validate()
}

// clean is a text that may be shown: bounded and without control characters.
func clean(text string) string {
	text = strings.ToValidUTF8(text, "?")
	if len(text) > maxSpanText {
		text = strings.ToValidUTF8(text[:maxSpanText], "")
	}
	if strings.ContainsFunc(text, unprintable) {
		text = strings.Map(func(r rune) rune {
			if unprintable(r) {
				return '?'
			}
			return r
		}, text)
	}
	return text
}

func unprintable(r rune) bool { return !unicode.IsPrint(r) }

// ReadSpan completes a span, whose ids and times are known, by the tags of Envoy's, self being whose Envoy it is. An error means that it is none
// of ours.
func ReadSpan(self Party, s Span, tags map[string]string) (Span, error) {
	said := strings.Split(tags[SpanTag], " ")
	counted := map[string]string{TagCode: tags["http.status_code"], TagFlags: tags["response_flags"], TagGRPC: tags["grpc.status_code"]}
	names := []string{TagService, TagPeer, TagPrincipal}
	if len(said) == 3 { // of a caller without a certificate
		names = names[:1]
	}
	if len(said) != len(names)+2 {
		return Span{}, fmt.Errorf("%.80q is not a valid span tag", tags[SpanTag])
	}
	for i, name := range names {
		counted[name] = said[i+1]
	}
	series, _, err := Read(self, said[0]+"."+string(Requests), counted)
	if err != nil {
		return Span{}, err
	}
	s.Series, s.Route = series, clean(said[len(said)-1])
	s.Method, s.RequestID = clean(tags["http.method"]), clean(tags["guid:x-request-id"])
	if _, path, found := strings.Cut(tags["http.url"], "://"); found {
		if _, path, found = strings.Cut(path, "/"); found {
			path, _, _ = strings.Cut(path, "?") // it may have secrets
			s.Path = clean("/" + path)
		}
	}
	if tried := tags[TriedTag]; tried != "" && tried != "-" {
		servers := strings.Split(tried, ",")
		for i, address := range servers {
			servers[i] = serverOf(strings.TrimSpace(address))
		}
		s.Tried = clean(strings.Join(servers, ", "))
	}
	if s.Route == "-" {
		s.Route = ""
	}
	for name, value := range tags {
		if name, found := strings.CutPrefix(name, OwnTag); found {
			s.Tags = append(s.Tags, Label{name, clean(value)})
		}
	}
	slices.SortFunc(s.Tags, func(a, b Label) int { return cmp.Compare(a.Name, b.Name) })
	return s, s.Validate()
}

// serverOf says where a request was sent. The endpoints of other clusters are addresses inside of Envoy, "envoy://egress_CLUSTER/…/sSLOTgGENERATION".
func serverOf(address string) string {
	inside, found := strings.CutPrefix(address, "envoy://")
	if !found {
		return address
	}
	listener, endpoint, _ := strings.Cut(inside, "/")
	slot, _, found := strings.Cut(strings.TrimPrefix(endpoint[strings.LastIndex(endpoint, "/")+1:], "s"), "g")
	if _, err := strconv.Atoi(slot); !found || err != nil {
		return inside
	}
	return listener[strings.IndexByte(listener, '_')+1:] + " slot " + slot
}
