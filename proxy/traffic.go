package proxy

import (
	"net/http"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// TrafficPath is the health path of an ingress gateway for a global load balancer. It fails if the gateway is not ready, or its
// cluster is drained. Readiness ignores a drain, because a cluster's only load balancer must keep sending.
const TrafficPath = "/healthz/traffic"

// registerTraffic adds [TrafficPath] to one of an ingress gateway's servers.
func (a *Agent) registerTraffic(mux *http.ServeMux) {
	if a.cfg.Kind != mesh.Ingress {
		return
	}
	mux.HandleFunc("GET "+TrafficPath, func(w http.ResponseWriter, r *http.Request) {
		switch { // the reason for not being ready is not for the internet
		case a.health.Ready(r.Context()) != nil:
			http.Error(w, "the gateway is not ready", http.StatusServiceUnavailable)
		case isClusterDrained(a.xds.State()):
			http.Error(w, "the cluster is drained", http.StatusServiceUnavailable)
		}
	})
}

// isClusterDrained reads the mark in the configuration. That is cached, so the result needs no control plane.
func isClusterDrained(state xds.State) bool {
	r, found := state.Get(xds.ClusterType, xdsname.BlackHole)
	c := &clusterv3.Cluster{}
	return found && r.Body.UnmarshalTo(c) == nil && c.GetMetadata().GetFilterMetadata()[xdsname.DrainedKey] != nil
}
