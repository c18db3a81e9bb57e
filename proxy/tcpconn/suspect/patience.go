package suspect

import (
	"strings"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"isthmus.dev/isthmus/proxy/rewrite"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/packed"
	"isthmus.dev/isthmus/xds/tuning"
)

// patience raises the PING timeout of the Envoy clusters whose connections giveUp ends. The Driver's goroutine owns it.
type patience struct {
	// unwatched are the names of the other Envoy clusters with endpoints.
	unwatched map[string]bool
	// excluded are their ports. All Envoy clusters of a port share its peers, and a socket does not show which of them opened it.
	excluded map[servicePort]bool
}

// servicePort is the same for a service's local and clusterset names, and for all their subsets and parts.
type servicePort struct {
	service string
	port    uint32
}

func servicePortOf(cluster string) servicePort {
	port, host := destinationOf(cluster)
	service, _, _ := strings.Cut(host, ".svc.")
	return servicePort{service, port}
}

// follow updates what is excluded.
func (p *patience) follow(pass *rewrite.Pass) {
	changed := pass.Changed[xds.ClusterType]
	if len(changed) == 0 {
		return
	}
	for _, name := range changed {
		delete(p.unwatched, name)
		r, _ := pass.State.Get(xds.ClusterType, name)
		c, t := &clusterv3.Cluster{}, target{}
		if r.Body.UnmarshalTo(c) != nil || c.GetType() != clusterv3.Cluster_EDS {
			continue
		}
		t.describePings(c)
		// An Envoy cluster that negotiates its protocol has direct slots, whose protocol Envoy reports.
		if !t.carriesPings(httpOptionsOf(c).GetAutoConfig() != nil) {
			p.unwatched[name] = true
		}
	}
	before := p.excluded
	p.excluded = map[servicePort]bool{}
	for name := range p.unwatched {
		p.excluded[servicePortOf(name)] = true
	}
	for r := range pass.State.All(xds.ClusterType) {
		if port := servicePortOf(r.Name); before[port] != p.excluded[port] {
			pass.Redo(xds.ClusterType, r.Name)
		}
	}
}

func (p *patience) raise(_ *rewrite.Call, r xds.Resource) (xds.Resource, error) {
	c := &clusterv3.Cluster{}
	if err := r.Body.UnmarshalTo(c); err != nil {
		return r, err
	}
	o := httpOptionsOf(c)
	k := keepaliveOf(o)
	if k.GetTimeout().AsDuration() != tuning.RemotePingTimeout || c.GetType() != clusterv3.Cluster_EDS || p.excluded[servicePortOf(r.Name)] {
		return r, nil
	}
	k.Timeout = durationpb.New(tuning.SlowPingTimeout)
	c.TypedExtensionProtocolOptions[string(proto.MessageName(o))] = packed.New(o)
	return xds.New(r.Name, c)
}
