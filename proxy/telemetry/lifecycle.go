package telemetry

import (
	"net/http"
	"net/netip"
)

// registerLifecycle adds the paths by which scripts wait for Istio's sidecar, and stop it. The proxy keeps running, because
// Kubernetes would restart a native sidecar, and stops it anyway when the pod's other containers have exited.
func (s *MetricsServer) registerLifecycle(mux *http.ServeMux) {
	mux.HandleFunc("GET /healthz/ready", func(w http.ResponseWriter, r *http.Request) {
		if s.Ready(r.Context()) != nil {
			http.Error(w, "the proxy is not ready", http.StatusServiceUnavailable)
		}
	})
	mux.HandleFunc("POST /quitquitquit", func(w http.ResponseWriter, r *http.Request) {
		if client, err := netip.ParseAddrPort(r.RemoteAddr); err != nil || !client.Addr().IsLoopback() {
			http.Error(w, "the request must come from the pod's loopback interface", http.StatusForbidden)
		}
	})
}
