package platform

import (
	"net"
	"os"
)

// Origin describes a client and the control-plane replica that it has connected to, which need not be the leader.
// A connection returns a *Origin as its RemoteAddr, because that survives the listeners and the TLS around it.
// Replicas exchange it as JSON.
type Origin struct {
	// Address is the client's, for logs.
	Address string `json:"address,omitempty"`
	// User is the [UserName] of a client of the admin socket, which the replica has verified.
	User string `json:"user,omitempty"`
	// WorkloadSocket and MetricsSocket are the replica's.
	WorkloadSocket string `json:"workloadSocket,omitempty"`
	MetricsSocket  string `json:"metricsSocket,omitempty"`
	// AdminAddress and ObserveAddress are the [ClientAddress] of its --admin-listen and --observe-listen, if it has them.
	AdminAddress   string `json:"adminAddress,omitempty"`
	ObserveAddress string `json:"observeAddress,omitempty"`
	// Hosts are the names that a client of --observe-listen may expect in the server's certificate.
	Hosts []string `json:"hosts,omitempty"`
}

// Network implements net.Addr.
func (*Origin) Network() string { return "replica" }

// String implements net.Addr.
func (o *Origin) String() string { return o.Address }

// ClientAddress returns the HOST:PORT at which clients reach a listener: listen, with the machine's name in place of a wildcard.
func ClientAddress(listen string) string {
	host, port, err := net.SplitHostPort(listen)
	if err == nil && (host == "" || net.ParseIP(host).IsUnspecified()) {
		if name, err := os.Hostname(); err == nil {
			return net.JoinHostPort(name, port)
		}
	}
	return listen
}
