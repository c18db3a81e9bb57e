package rule

import (
	"strings"

	"isthmus.dev/isthmus/mesh"
)

// Listen is where gateways let callers in from outside: the servers of one object.
type Listen struct {
	Origin
	// Since is the object's age, see [mesh.CompareAge].
	Since int64
	// Labels choose the gateways that it is for; none: all.
	Labels  map[string]string
	Servers []Server
	// Dedicated is set if it was linked from a [Gateway]. It has its own proxies instead of Labels.
	Dedicated bool
	// Shared is [Mesh.GatewayNamespaces], once the Gateway is linked.
	Shared []string `json:",omitempty"`
}

// Server is a port with the hosts that are served there.
type Server struct {
	Origin
	// Bind is the address of the gateway's machine that it listens on; empty: all of them.
	Bind string
	Port uint32
	// ServicePort is the number in the Gateway if a Service maps it to Port; see [AtTargetPorts].
	ServicePort uint32
	// PortName identifies a TLS server in the names of Envoy's resources. It need not be unique.
	PortName string
	Hosts    []Pattern
	// TLS is nil where callers come in clear text.
	TLS *Terminate
	// Passes lets TLS through to where the server name leads.
	Passes bool
	// Whole says that connections are routed, and not the requests in them.
	Whole bool
	// Mesh lets in callers of the mesh alone, who show their identity.
	Mesh bool
	// Redirect answers every request with its address in HTTPS.
	Redirect bool
	// GRPCWeb translates gRPC-Web requests to gRPC.
	GRPCWeb bool
	// Attached is set for a [Listener]. It serves only the routes that list its PortName in [Gated.Listeners].
	Attached bool
}

// Encrypted tells whether clients speak TLS to the server.
func (s *Server) Encrypted() bool { return s.TLS != nil || s.Passes }

// Form is what comes to the server, in words. All servers of a port have the same.
func (s *Server) Form() string {
	switch {
	case s.Encrypted():
		return "TLS"
	case s.Mesh && s.Whole:
		return "mesh mTLS connections"
	case s.Mesh:
		return "mesh mTLS requests"
	case s.Whole:
		return "plaintext connections"
	}
	return "plaintext requests"
}

// Terminate is how a server ends TLS.
type Terminate struct {
	// Context are the fields of a DownstreamTlsContext that are no secret.
	Context Fragment
	// Credentials are the names of the certificates that it shows.
	Credentials []string
	// CA is the credential by whose authorities clients are verified; empty: nobody is asked for a certificate.
	CA string
}

// Gated is the routing of requests that come by gateways.
type Gated struct {
	Traffic
	// Gateways are the objects by whose servers they come. A match may be for some of them, see [Source].
	Gateways []mesh.ObjectName
	// Listeners are the servers of its only Gateway that an attached route is for.
	Listeners []string
}

// Front is one gateway object with what is behind it. It is made when one of them changes, once.
type Front struct {
	// Listen is nil where rules name an object that there is not.
	Listen *Listen
	// Routes are the rules bound to it, by namespace and name.
	Routes []*Gated
	// Owners is set once the Gateway is chosen for a proxy, and is the same for all of that proxy's.
	Owners OwnedGateway `json:"-"`
}

// Meet gives the hosts that both of two names mean, as one name; ok is false if there are none. Either may be a wildcard:
// *.example.com has every name below example.com, * every one.
func Meet(a, b mesh.Host) (common mesh.Host, ok bool) {
	if within(a, b) {
		return a, true
	}
	return b, within(b, a)
}

func within(host, of mesh.Host) bool {
	suffix, wild := strings.CutPrefix(string(of), "*")
	return host == of || wild && strings.HasSuffix(strings.TrimPrefix(string(host), "*"), suffix)
}
