package xdsproxy

import (
	"log/slog"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
)

// holdKeepalive keeps the TCP keepalive of a gateway's open listeners. Without SO_REUSEPORT, Envoy rejects a listener whose socket
// options change, and so every later update of it.
func holdKeepalive(kind mesh.ProxyKind, log *slog.Logger) steps {
	opened := map[string]*corev3.TcpKeepalive{} // an entry, which may be nil, for each listener
	hold := func(_ *rewrite.Call, r xds.Resource) xds.Resource {
		l := &listenerv3.Listener{}
		if kind != mesh.Ingress || r.Body.UnmarshalTo(l) != nil {
			return r
		}
		if first, isOpen := opened[r.Name]; !isOpen {
			opened[r.Name] = l.TcpKeepalive
		} else if !proto.Equal(first, l.TcpKeepalive) {
			log.Warn("the listener's TCP keepalive changes when the proxy restarts", "listener", r.Name)
			l.TcpKeepalive = first
			r, _ = xds.New(r.Name, l) // what was decoded can be encoded
		}
		return r
	}
	return steps{{Each: rewrite.Funcs{xds.ListenerType: hold}, Forget: func(typeURL, name string) {
		if typeURL == xds.ListenerType {
			delete(opened, name)
		}
	}}}
}
