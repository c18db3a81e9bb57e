package traffic

import (
	"fmt"
	"strconv"
	"strings"

	"isthmus.dev/isthmus/mesh"
)

// Scopes of Envoy's statistics: what a name begins with. Each has a bound of its own, so that what other clusters send us
// never takes the place of what our application calls.
const (
	Scopes           = "traffic." // all of them begin with it
	SourceScope      = Scopes + "source"
	DestinationScope = Scopes + "destination"
	// GatewayScope is that of east-west gateways, which count connections alone, by TagService and TagFlags.
	GatewayScope = Scopes + "gateway"
)

// Measure is one thing that Envoy counts; its text is the last part of the statistic's name.
type Measure string

// The values of Measure.
const (
	Requests Measure = "requests" // a histogram of milliseconds: how many there were is how many values it has
	Attempts Measure = "attempts"
	Opened   Measure = "opened"
	Closed   Measure = "closed"
	Sent     Measure = "sent"
	Received Measure = "received"
)

// Measures are all of them.
var Measures = []Measure{Requests, Attempts, Opened, Closed, Sent, Received}

// RecordKey returns the Envoy runtime key for the percentage of HTTP requests that one side records in a measure, which is
// Requests or Attempts. The default is 100. The agent sets 0 while no enabled metric needs the measure.
func RecordKey(side Reporter, m Measure) string { return side.String() + "." + string(m) }

// Tags of these statistics. They are few: each is formatted for every request and kept in memory for every combination.
const (
	// TagService is an [Asked.String], its host with a port behind or as the server name that sidecars ask for. The port may be
	// followed by ">" and the host that a route chose. Agents of earlier releases ignore whatever follows the port.
	TagService = "service"
	// TagPeer is, at the source, the [Party.String] of the endpoint; at the destination, what came in PeerHeader.
	TagPeer = "peer"
	// TagPrincipal is the URI in the peer's certificate.
	TagPrincipal = "principal"
	TagCode      = "code"
	TagGRPC      = "grpc"
	TagFlags     = "flags"
	// TagRoute is, at the source, the name of the route that took a request.
	TagRoute = "route"
)

// NoRule is what routes are called that no rule asks for.
const NoRule = "default"

// Unavailable is what comes behind the name of a route whose destinations there are not, before the reason.
const Unavailable = " (unavailable: "

// PeerHeader is the header in which a caller's sidecar tells the server's what its certificate does not: [Party.Name], a slash, and the
// [Asked.String]. Sidecars write over what an application puts there, and let none of it through to one.
const PeerHeader = "x-isthmus-peer"

// PeerVariable is the variable in Envoy's environment with the [Party.Name] of the workload that it stands before: the configuration, which
// all proxies share, names the variable.
const PeerVariable = "ISTHMUS_PEER"

// Asked is what a call asks for.
type Asked struct {
	Protocol mesh.Protocol
	Service  mesh.Host
}

// String is as "http/reviews.shop.svc.cluster.local".
func (a Asked) String() string { return string(a.Protocol) + "/" + string(a.Service) }

func parseAsked(text string) (Asked, error) {
	protocol, host, found := strings.Cut(text, "/")
	host, _, _ = strings.Cut(host, ":") // the port
	if host == "-" {                    // Envoy has no value
		host = ""
	}
	if of, ok := mesh.HostOfSNI(host); ok {
		host = string(of)
	}
	a := Asked{Protocol: mesh.Protocol(protocol), Service: mesh.Host(host)}
	switch a.Protocol {
	case mesh.HTTP, mesh.GRPC, mesh.TCP:
	default:
		found = false
	}
	if !found || !isService(a.Service) {
		return Asked{}, fmt.Errorf("%.80q is not a protocol and host", text)
	}
	return a, nil
}

// backendOf returns the [Series.Backend] in the text that asked was parsed from.
func backendOf(text string, asked Asked) mesh.Host {
	_, after, _ := strings.Cut(text, ">")
	if host := mesh.Host(after); host != "-" && host != asked.Service && isService(host) {
		return host
	}
	return ""
}

// Read is what Envoy counts under the name and the tags of a statistic, self being whose Envoy it is. What a peer says wrongly of itself
// is unknown; an error means that the statistic is none of ours.
func Read(self Party, name string, tags map[string]string) (Series, Measure, error) {
	scope, measure, _ := cutLast(name)
	s := Series{GRPC: status(tags[TagGRPC]), Flags: flags(tags[TagFlags])}
	if code, err := strconv.ParseUint(tags[TagCode], 10, 16); err == nil {
		s.Code = uint16(code)
	}
	var peer Party
	switch scope {
	case SourceScope:
		asked, err := parseAsked(tags[TagService])
		if err != nil {
			return Series{}, "", fmt.Errorf("read the statistic %s: %w", name, err)
		}
		s.Protocol, s.Service, s.Backend = asked.Protocol, asked.Service, backendOf(tags[TagService], asked)
		peer, _ = ParseParty(tags[TagPeer])
		peer.Principal = principal(tags[TagPrincipal])
		s.Source, s.Destination, s.Route = self, peer, RuleOf(tags[TagRoute])
		s.readBlocked(tags[TagAddress])
		if s.Flags == "" && strings.Contains(tags[TagRoute], Unavailable) {
			s.Flags = "NC" // as if the route named its missing Envoy cluster, instead of responding with the reason
		}
	case DestinationScope:
		s.Reporter = Destination
		asked, err := parseAsked(tags[TagService])
		if err != nil {
			return Series{}, "", fmt.Errorf("read the statistic %s: %w", name, err)
		}
		s.Protocol, s.Service = asked.Protocol, asked.Service
		if says := strings.SplitN(tags[TagPeer], "/", 4); len(says) == 4 {
			if said, err := parseAsked(says[3]); err == nil && said.Protocol.IsHTTP() == s.Protocol.IsHTTP() {
				s.Protocol, s.Service, s.Backend = said.Protocol, said.Service, backendOf(says[3], said)
			}
			peer, _ = parseName(strings.Join(says[:3], "/"))
		}
		peer.Principal = principal(tags[TagPrincipal])
		if id, err := mesh.ParseSPIFFEID("spiffe://" + peer.Principal); err == nil {
			peer.Namespace, _, _ = id.Workload()
			cluster, _, _ := strings.Cut(string(id.TrustDomain), ".")
			peer.Cluster = mesh.ClusterName(cluster)
		}
		s.Source, s.Destination = peer, self
	case GatewayScope:
		asked, err := parseAsked(tags[TagService])
		if err != nil {
			return Series{}, "", fmt.Errorf("read the statistic %s: %w", name, err)
		}
		s.Reporter, s.Protocol, s.Service = Passing, asked.Protocol, asked.Service
		s.Source, s.Destination = self, Party{Cluster: self.Cluster}
	default:
		return Series{}, "", fmt.Errorf("statistic %.80q is not a traffic metric", name)
	}
	if s.Protocol == mesh.HTTP && s.GRPC != "" { // at a gateway, or on a port whose protocol is detected
		s.Protocol = mesh.GRPC
	}
	return s, Measure(measure), nil
}

// cutLast cuts at the last dot.
func cutLast(name string) (before, after string, found bool) {
	if i := strings.LastIndexByte(name, '.'); i >= 0 {
		return name[:i], name[i+1:], true
	}
	return name, "", false
}

// principal is an identity as Istio has it in policies, without its scheme. Of several URIs in a certificate none counts.
func principal(uri string) string {
	id, found := strings.CutPrefix(uri, "spiffe://")
	if !found || strings.ContainsFunc(id, func(r rune) bool { return r <= ' ' || r == ',' || r == '"' || r > '~' }) || len(id) > 2048 {
		return ""
	}
	return id
}
