package xdsserver

import (
	"net/netip"
	"slices"
	"testing"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
	"isthmus.dev/isthmus/xds/stream"
)

// nextReserveChange connects a sidecar that holds some versions, and returns the first response that concerns its reserve.
func (p *plane) nextReserveChange(versions map[string]string, keys ...string) xds.Response {
	client, cancel := p.open("client")
	defer cancel()
	p.say(client, xds.Request{TypeURL: xds.OnDemandType, Subscribe: append(keys, xds.Wildcard), InitialVersions: versions})
	for {
		m, err := client.Recv()
		if err != nil {
			p.t.Fatal(err)
		}
		r := stream.Response(m)
		p.say(client, xds.Request{TypeURL: r.TypeURL, Nonce: r.Nonce})
		r.Resources = slices.DeleteFunc(r.Resources, func(r xds.Resource) bool { return !hostload.IsReserveKey(r.Name) })
		if len(r.Resources)+len(r.Removed) > 0 {
			return r
		}
	}
}

func TestReturningSidecarKeepsItsReserve(t *testing.T) {
	p := newPlane(t, nil)
	updates := []mesh.Update{
		mesh.SetTrust{Trust: &mesh.Trust{Self: "east", Federation: "demo.isthmus.internal"}},
		mesh.SetWorkload{Workload: &mesh.Workload{Name: mesh.WorkloadName{Namespace: "shop", Name: "client"}}},
		mesh.SetObject{Name: mesh.ObjectName{Kind: "Service", Namespace: "shop", Name: "web"}, Value: &mesh.Service{
			Name: mesh.ServiceName{Namespace: "shop", Name: "web"}, Address: netip.MustParseAddr("10.96.0.2"),
			Selector: map[string]string{"app": "web"}, Ports: []mesh.Port{{Number: 80, TargetPort: 80, Protocol: mesh.HTTP}},
		}},
	}
	for _, source := range mesh.Sources {
		updates = append(updates, mesh.Synced{Source: source})
	}
	p.snapshot.Store(world.Folded{}.Apply(updates...).Snapshot())
	p.changed.Ring()

	const obsolete = hostload.ReserveKey + "/99"
	shard := p.nextReserveChange(nil, hostload.ReserveKey).Resources[0]
	r := p.nextReserveChange(map[string]string{shard.Name: shard.Version, obsolete: "1"}, hostload.ReserveKey)
	if len(r.Resources) > 0 || !slices.Equal(r.Removed, []string{obsolete}) {
		t.Errorf("a returning sidecar gets %d shards and loses %q, want only the loss of %s", len(r.Resources), r.Removed, obsolete)
	}
	r = p.nextReserveChange(map[string]string{shard.Name: shard.Version})
	if !slices.Equal(r.Removed, []string{shard.Name}) {
		t.Errorf("an agent that was rolled back loses %q, want its reserve", r.Removed)
	}
	const firstFormat = "/reserve"
	r = p.nextReserveChange(map[string]string{firstFormat + "/0": "1"}, firstFormat)
	if len(r.Resources) > 0 || !slices.Equal(r.Removed, []string{firstFormat + "/0"}) {
		t.Errorf("an agent that reads another format gets %d shards and loses %q, want no reserve", len(r.Resources), r.Removed)
	}
}
