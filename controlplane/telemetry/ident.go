package telemetry

import (
	"strings"
	"unicode"
	"unicode/utf8"
	"unique"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/denial"
	"isthmus.dev/isthmus/mesh/traffic"
)

// longestText is how long the names of a series may be together.
const longestText = 8 << 10

// ident is whose counts a row has. Names are shared among rows: so it is small, and quick to find.
type ident struct {
	from                unique.Handle[mesh.ClusterName]
	source, destination unique.Handle[traffic.Party]
	call                unique.Handle[called]
}

// called is a series without its parties.
type called struct {
	reporter           traffic.Reporter
	code               uint16
	service, backend   mesh.Host
	protocol           mesh.Protocol
	grpc, flags, route string
	denial             denial.Cause
}

func identify(from mesh.ClusterName, s *traffic.Series) ident {
	call := called{s.Reporter, s.Code, s.Service, s.Backend, s.Protocol, s.GRPC, s.Flags, s.Route, s.Denial}
	return ident{unique.Make(from), unique.Make(s.Source), unique.Make(s.Destination), unique.Make(call)}
}

// losses is the row of what was not kept of a cluster's counts.
func losses(of mesh.ClusterName) ident { return ident{from: unique.Make(of), call: noCall} }

// lost tells whether it is such a row.
func (i *ident) lost() bool { return *i == ident{from: i.from, call: noCall} }

var noCall = unique.Make(called{})

func (i *ident) series() traffic.Series {
	c := i.call.Value()
	return traffic.Series{
		Reporter: c.reporter, Source: i.source.Value(), Destination: i.destination.Value(), Service: c.service, Protocol: c.protocol, Code: c.code,
		GRPC: c.grpc, Flags: c.flags, Route: c.route, Backend: c.backend, Denial: c.denial,
	}
}

// texts are all names of a series.
func texts(s *traffic.Series) []*string {
	return []*string{
		(*string)(&s.Source.Cluster), &s.Source.Namespace, &s.Source.Workload, &s.Source.App, &s.Source.Version, &s.Source.Principal,
		(*string)(&s.Destination.Cluster), &s.Destination.Namespace, &s.Destination.Workload, &s.Destination.App, &s.Destination.Version, &s.Destination.Principal,
		(*string)(&s.Service), (*string)(&s.Protocol), &s.GRPC, &s.Flags, &s.Route, (*string)(&s.Backend),
		(*string)(&s.Denial.Reason), &s.Denial.Policy,
	}
}

// canonical leaves one series of all that have the same labels, and says how long its names are: two with the same labels
// would make questions about either fail.
func canonical(s *traffic.Series) (text int) {
	if s.Reporter > traffic.Passing {
		s.Reporter = traffic.Source
	}
	if !s.Protocol.IsHTTP() {
		s.Code = 0
	}
	if s.Protocol != mesh.GRPC {
		s.GRPC = ""
	}
	if s.Denial.Reason != "" {
		s.Code, s.GRPC, s.Flags = 0, "", ""
	}
	if s.Flags == "-" {
		s.Flags = ""
	}
	for _, t := range texts(s) {
		if *t == "unknown" {
			*t = ""
		}
		text += len(*t)
	}
	return text
}

// printable tells whether all names can be shown to people and programs.
func printable(s *traffic.Series) bool {
	for _, t := range texts(s) {
		if !utf8.ValidString(*t) || strings.ContainsFunc(*t, unicode.IsControl) {
			return false
		}
	}
	return true
}

// unnamed is what a series is counted under where there is no room for one more of its kind: the sums stay right.
func unnamed(s traffic.Series) traffic.Series {
	s.Source, s.Destination, s.Service = traffic.Party{Cluster: s.Source.Cluster}, traffic.Party{Cluster: s.Destination.Cluster}, ""
	s.Route, s.Backend, s.Denial.Policy = "", "", ""
	return s
}
