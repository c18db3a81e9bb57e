package traffic

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"isthmus.dev/isthmus/mesh"
)

// maxFlags bounds Envoy's response flags, in bytes: a call has a few of two to four letters.
const maxFlags = 64

// maxRoute bounds the name of a rule, in bytes: that of a delegate's has the delegating one's before it.
const maxRoute = 2*maxName + 1

// Validate says what of a series [Read] never gives. It is for counts that come from elsewhere, whose labels are kept and shown.
func (s *Series) Validate() error {
	if s.Reporter > Passing {
		return fmt.Errorf("unknown reporter %d", s.Reporter)
	}
	for _, p := range []*Party{&s.Source, &s.Destination} {
		if err := p.validate(); err != nil {
			return err
		}
	}
	switch s.Protocol {
	case mesh.HTTP, mesh.GRPC, mesh.TCP:
	default:
		return fmt.Errorf("%.80q is not a valid protocol", s.Protocol)
	}
	switch {
	case !isService(s.Service):
		return fmt.Errorf("%.80q is not a valid host", s.Service)
	case !isService(s.Backend) || s.Backend != "" && s.Backend == s.Service:
		return fmt.Errorf("%.80q is not a valid backend", s.Backend)
	case s.GRPC != status(s.GRPC):
		return fmt.Errorf("%.80q is not a gRPC status", s.GRPC)
	case s.Flags != flags(s.Flags):
		return fmt.Errorf("%.80q are not valid response flags", s.Flags)
	case s.Route != RuleOf(s.Route):
		return fmt.Errorf("%.80q is not a valid route name", s.Route)
	}
	return s.Denial.Validate()
}

func (p *Party) validate() error {
	for _, name := range []string{string(p.Cluster), p.Namespace, p.Workload, p.App, p.Version} {
		if name != "" && !isName(name) {
			return fmt.Errorf("%.80q is not a valid workload or location name", name)
		}
	}
	if p.Principal != principal("spiffe://"+p.Principal) {
		return fmt.Errorf("%.80q is not a valid identity", p.Principal)
	}
	return nil
}

// isService tells whether a host may be one that was asked for; empty: not known.
func isService(host mesh.Host) bool {
	return host == "" || isName(strings.TrimPrefix(string(host), "*."))
}

// status is a status of gRPC; empty if it is none. Servers may have numbers of their own.
func status(text string) string {
	if len(text) > 10 || strings.Trim(text, "0123456789") != "" {
		return ""
	}
	return text
}

// RuleOf is the name of the rule behind one of Envoy's routes; empty: there is none.
func RuleOf(name string) string {
	name, _, _ = strings.Cut(name, Unavailable)
	if name == "-" || name == NoRule || len(name) > maxRoute || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return ""
	}
	return name
}

// flags are Envoy's response flags; empty if they are none.
func flags(text string) string {
	for _, c := range []byte(text) {
		if (c < 'A' || c > 'Z') && (c < 'a' || c > 'z') && c != ',' && c != '_' {
			return ""
		}
	}
	if len(text) > maxFlags {
		return ""
	}
	return text
}
