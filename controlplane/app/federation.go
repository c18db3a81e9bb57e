package app

import (
	"context"
	"fmt"
	"net"
	"net/netip"

	adminpb "isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/admin"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/federation/peers"
	"isthmus.dev/isthmus/internal/levels"
	"isthmus.dev/isthmus/internal/transport"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// federationSocket is where gateways hand over what is for the control plane.
const federationSocket = "federation.sock"

// federationPort is the same where gateways are in other pods. Who reaches it may do what anybody may who reaches a gateway.
const federationPort = 15013

// gatewayOptions say where gateways listen, and where they hand over.
func (cp *controlPlane) gatewayOptions() translate.Options {
	if k := cp.config.Kubernetes; k != nil {
		return translate.Options{Federation: netip.AddrPortFrom(k.Address, federationPort).String(), GatewayPort: translate.GatewayPort}
	}
	return translate.Options{Federation: cp.config.socket(federationSocket)}
}

// newPeers makes what is between this control plane and the others.
func (cp *controlPlane) newPeers() (*peers.Core, error) {
	return peers.New(peers.Config{
		Dir: cp.config.Dir, Keeper: cp.registry.keeper, Revision: cp.registry.revision, Advanced: cp.registry.advanced, Log: levels.Of(cp.log, "federation"),
		Now: cp.config.Now,
		Listen: func(ctx context.Context) (net.Listener, error) {
			if cp.config.Kubernetes != nil {
				return transport.ListenTCP(ctx, fmt.Sprintf(":%d", federationPort))
			}
			return admin.Listen(ctx, cp.config.socket(federationSocket))
		},
		View: func() (catalog.View, bool) {
			s := cp.world.Snapshot()
			return catalog.View{Trust: s.Trust, Services: s.Services, Backends: s.Backends, Rules: s.Rules}, s.Ready
		},
		Watch: cp.world.Watch, Send: cp.world.Send, Admit: config.Producer,
		Accepted: func(of mesh.ClusterName) []rule.Acceptance {
			return analyze.Accepted(cp.world.Snapshot(), of)
		},
		Calls: peers.Calls{
			Served:    cp.telemetry.Served,
			Observers: func() []*mesh.Observers { return cp.world.Snapshot().Observers() },
			Pulse:     func() *observe.Pulse { return cp.pulse() },
			Told:      cp.told,
			Tap:       cp.showCalls(),
			Record:    cp.config.RecordFederation,
			Spans:     cp.traces.Get,
		},
		Progress: cp.progress, Progressed: func(ctx context.Context) <-chan struct{} { return cp.follower.Watch(ctx) },
	})
}

// checkPeers are the federation's checks, as the admin API has them.
func checkPeers(core *peers.Core) []*adminpb.Check {
	var out []*adminpb.Check
	for _, c := range core.Checks() {
		out = append(out, &adminpb.Check{Id: c.ID, Status: string(c.Status), Message: c.Message, Hint: c.Hint})
	}
	return out
}

// progress is how far this cluster's proxies have followed the roots. What it is about is read first: the follower's answer is
// about that or about something later.
func (cp *controlPlane) progress() peers.Progress {
	p, basis := peers.Progress{}, cp.basis()
	if t := cp.membership.Trust(); t != nil {
		p.Document = document.Version{Term: t.Term, Seq: t.Seq}
	}
	p.Root, p.Epoch = basis.Root, basis.Epoch
	p.Proxies = cp.follower.Progress()
	return p
}
