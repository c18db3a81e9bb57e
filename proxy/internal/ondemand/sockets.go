package ondemand

import (
	"path/filepath"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/xds"
)

// socketPaths caches the resources with complete socket paths, by name.
type socketPaths map[string]struct {
	from     string // the version that the control plane sent
	resource xds.Resource
}

// Apply returns the configuration that Envoy should get in place of state: the control plane cannot know the directory of the
// sockets. Only one goroutine may call it.
func (l *Loader) Apply(state xds.State) xds.State {
	if l.sockets == nil {
		l.sockets = socketPaths{}
	}
	for _, of := range []struct{ typeURL, name, socket string }{
		{xds.ClusterType, xds.OnDemandCluster, xds.OnDemandSocket},
		{xds.ListenerType, xds.LoadedListener, xds.LoadedSocket},
		{xds.ListenerType, xds.UnlistedListener, xds.UnlistedSocket},
	} {
		r, ok := state.Get(of.typeURL, of.name)
		if !ok {
			continue
		}
		cached := l.sockets[of.name]
		if cached.from != r.Version {
			cached.from, cached.resource = r.Version, withSocket(r, filepath.Join(l.cfg.Dir, of.socket))
			l.sockets[of.name] = cached
		}
		state = state.Apply(of.typeURL, []xds.Resource{cached.resource}, nil)
	}
	return l.detecting.Apply(l.withAliases(state))
}

// withSocket sets the Unix socket of a listener or a cluster. It returns an invalid resource unchanged, for Envoy to reject.
func withSocket(r xds.Resource, path string) xds.Resource {
	m, err := r.Body.UnmarshalNew()
	if err != nil {
		return r
	}
	for _, pipe := range pipesOf(m) {
		if pipe != nil {
			pipe.Path = path
		}
	}
	changed, err := xds.New(r.Name, m)
	if err != nil {
		return r
	}
	return changed
}

func pipesOf(m proto.Message) (pipes []*corev3.Pipe) {
	switch m := m.(type) {
	case *listenerv3.Listener:
		pipes = append(pipes, m.GetAddress().GetPipe())
	case *clusterv3.Cluster:
		for _, group := range m.GetLoadAssignment().GetEndpoints() {
			for _, e := range group.GetLbEndpoints() {
				pipes = append(pipes, e.GetEndpoint().GetAddress().GetPipe())
			}
		}
	}
	return pipes
}
