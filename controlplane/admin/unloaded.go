package admin

import (
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/mesh"
)

// noteUnloaded adds to an explanation that the client's sidecar does not have the listener yet, which 'proxy config' would show.
func (s *meshServer) noteUnloaded(a *explain.Answer, out *adminpb.ExplainResponse) {
	client := mesh.ProxyID{Kind: mesh.Sidecar, Namespace: a.From.Namespace, Instance: a.From.Name}
	if s.config.Proxies == nil || a.Outside != "" || !s.config.Proxies.Lacks(client, a.Host) {
		return
	}
	for _, step := range out.Steps {
		if step.Step == string(explain.Listener) && strings.HasPrefix(step.Decision, "listener ") {
			step.Reason += "; the sidecar has not loaded this host yet, and does so at the first use"
		}
	}
}
