package xdsserver

import (
	"fmt"
	"slices"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"

	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds/feature"
	"isthmus.dev/isthmus/xds/stream"
)

// admit returns the stream to serve, or rejects a proxy of an unsupported release. It does so here and not at the port, so that
// the proxy has a certificate and Status can name it.
func (s *Server) admit(id mesh.ProxyID, client stream.ServerStream) (stream.ServerStream, error) {
	release, announced := rpcerror.ReleaseOf(client.Context())
	if !announced { // until: 10, because 0.8.0 differs from older releases only in its features
		first, err := client.Recv()
		if err != nil {
			return nil, err
		}
		client = &replayed{client, first}
		if !slices.Contains(first.GetNode().GetClientFeatures(), feature.FinalForm) {
			release--
			if named, known := version.ReleaseOf(first.GetNode().GetUserAgentVersion()); known {
				release = min(release, named)
			}
		}
	}
	err := version.Check("proxy "+id.Namespace+"/"+id.Instance, release)
	if err == nil {
		return client, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noteUnsupported(id, version.Name(release))
	s.touch(id, false)
	// An agent logs only the message.
	return nil, rpcerror.Status(fmt.Errorf("%s: %w; %s", version.CodeUnsupported, err, hint.Of(err)))
}

// noteUnsupported records a rejection, unless another process of that proxy is connected. It needs mu.
func (s *Server) noteUnsupported(id mesh.ProxyID, name string) {
	if s.proxies[id] == nil {
		s.proxies[id] = &proxy{}
	}
	if p := s.proxies[id]; p.streams == 0 {
		p.record = record{since: s.cfg.Now(), version: name, unsupported: true}
	}
}

// replayed is a stream whose first request has been read.
type replayed struct {
	stream.ServerStream
	first *discoveryv3.DeltaDiscoveryRequest
}

func (r *replayed) Recv() (*discoveryv3.DeltaDiscoveryRequest, error) {
	if first := r.first; first != nil {
		r.first = nil
		return first, nil
	}
	return r.ServerStream.Recv()
}
