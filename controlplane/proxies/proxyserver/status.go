package proxyserver

import (
	"slices"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/proxies/quarantine"
	"isthmus.dev/isthmus/controlplane/proxies/xdsserver"
	"isthmus.dev/isthmus/federation"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// Proxies shows what each proxy has taken. One that is away is missed as long as its workload is registered.
func (l *Leader) Proxies() []*adminpb.Proxy {
	var out []*adminpb.Proxy
	workloads := l.config.State.Snapshot().Workloads
	all, standings := l.XDS.Status(), l.XDS.Standings()
	hasGateway := slices.ContainsFunc(all, func(p xdsserver.ProxyStatus) bool { return p.ID.Kind == mesh.EastWest && p.Connected })
	for _, status := range all {
		id := status.ID
		if standing := standings.At(id); hasGateway && id.Kind == mesh.EastWest && !status.Connected && standing != nil && standing.Draining {
			continue // a rollout has replaced it
		}
		if _, registered := workloads.Get(id.Workload()); status.Connected || registered || id.Kind == mesh.EastWest {
			facts, speaks := l.Tracker.Facts(id.Workload())
			out = append(out, proxyView(&status, func(typeURL string) bool { return speaks && !slices.Contains(facts.Behind, typeURL) }))
		}
	}
	return out
}

// proxyView shows one proxy. What its agent has acknowledged, its Envoy has only if the agent says so too (taken): one that
// has just been started has less.
func proxyView(status *xdsserver.ProxyStatus, taken func(typeURL string) bool) *adminpb.Proxy {
	view := func(typeURL string) *adminpb.ProxyType {
		t := status.Type(typeURL)
		return &adminpb.ProxyType{Synced: t.Synced && taken(typeURL), Version: t.Acked}
	}
	p := &adminpb.Proxy{
		Instance: status.ID.Namespace + "/" + status.ID.Instance, Kind: string(status.ID.Kind), Version: status.Version, Connected: status.Connected,
		Clusters: view(xds.ClusterType), Listeners: view(xds.ListenerType), Routes: view(xds.RouteType),
		Endpoints: view(xds.EndpointType), Secrets: view(xds.SecretType),
		OnDemand: status.OnDemand, LoadedHosts: uint32(len(status.Hosts)), Nack: quarantine.Summary(status.Rejected),
	}
	for _, t := range status.Types {
		if t.Nack != "" && p.Nack == "" {
			p.Nack = t.Nack
		}
	}
	return p
}

// Progress is how far this cluster's proxies have followed the roots. What it is about is read first: the follower's answer is
// about that or about something later.
func (l *Leader) Progress() federation.Progress {
	p, basis := federation.Progress{}, l.Basis()
	if t := l.membership.Trust(); t != nil {
		p.Document = document.Version{Term: t.Term, Seq: t.Seq}
	}
	p.Root, p.Epoch = basis.Root, basis.Epoch
	p.Proxies = l.Follower.Progress()
	return p
}
