package explain

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// headlessPod is a pod that clients address by name. excluded is the reason why DNS omits it.
type headlessPod struct {
	translate.Pod
	name     mesh.Host
	excluded string
}

// headlessPods returns the pods that the call names, and sets the answer's host. There are none for any other kind of host.
func (q *question) headlessPods() ([]headlessPod, error) {
	asked, namespace := q.asked(), q.caller.Name.Namespace
	names := candidates(asked, namespace)
	if hostname, rest, ok := strings.Cut(asked, "."); ok {
		names = append(names, hostname+"."+candidates(rest, namespace)[0])
	}
	for _, text := range names {
		name := q.Snapshot.Aliases.Resolve(mesh.Host(text))
		host := name
		if service, ok := mesh.ServiceOfPodHost(name); ok {
			host = service.ClusterSetHost()
		} else if _, _, ok := mesh.ParseHost(name); !ok {
			_, rest, _ := strings.Cut(string(name), ".")
			host = mesh.Host(rest)
		}
		pods, err := q.podsOf(host)
		if len(pods) == 0 {
			if err != nil || q.Snapshot.Services.At(serviceOf(name)) != nil || q.Snapshot.Global.At(serviceOf(name)) != nil {
				return nil, err // a Service of that name takes precedence
			}
			continue
		}
		if q.out.Host = host; name == host {
			return pods, nil
		}
		var known []string
		for _, p := range pods {
			if known = append(known, string(p.name)); p.name == name {
				return []headlessPod{p}, nil
			}
		}
		if _, _, err := q.resolve(); err != nil {
			return nil, hint.Wrap(err, "the Service's reachable pods are "+hint.Several(known, 5))
		}
	}
	return nil, nil
}

// podsOf returns the pods of a host if it is headless for the caller. Gateways balance over an import's slots instead.
func (q *question) podsOf(host mesh.Host) (out []headlessPod, err error) {
	name, clusterSet, _ := mesh.ParseHost(host)
	if !clusterSet {
		return q.localPods(name), nil
	}
	if i := q.Snapshot.Imports.At(name); i == nil || !i.Resolution.Headless || q.caller.Kind() != mesh.Sidecar {
		return nil, nil
	}
	q.load(string(host))
	table, visible, err := resource[*workloadpb.NameTable](q.state, xds.NameTableType, string(host))
	h := build.Host(q.Snapshot, host)
	if err != nil || !visible || h == nil {
		return nil, err
	}
	for _, pod := range h.Pods {
		p := headlessPod{Pod: pod, name: name.PodHost(pod.Cluster, pod.Hostname)}
		if !pod.Ready {
			p.excluded = "not ready"
		} else if table.GetAddresses()[string(p.name)] == "" {
			p.excluded = "outside the boundary"
		}
		out = append(out, p)
	}
	return out, nil
}

func (q *question) localPods(name mesh.ServiceName) (out []headlessPod) {
	service, backends := q.Snapshot.Services.At(name), q.Snapshot.Backends.At(name)
	if service == nil || !service.Headless || backends == nil {
		return nil
	}
	q.load(string(name.LocalHost()))
	hostnames := map[netip.Addr]string{}
	for _, e := range q.Snapshot.Members(service) {
		hostnames[e.Address] = e.Hostname
	}
	for _, w := range backends.Instances {
		hostname := cmp.Or(hostnames[w.Address], dashed(w.Address))
		p := headlessPod{name: mesh.Host(hostname+".") + name.LocalHost(), Pod: translate.Pod{
			Cluster: q.Snapshot.Identity.Self, Hostname: hostname, Address: w.Address, Unready: w.Unready, Ports: map[uint32]uint32{},
		}}
		for _, port := range service.Ports {
			p.Ports[port.Number] = w.TargetPort(port)
		}
		if !w.Ready {
			p.excluded = "not ready"
		}
		out = append(out, p)
	}
	return out
}

// dashed returns the label by which CoreDNS names an endpoint without a hostname.
func dashed(address netip.Addr) string {
	label := strings.NewReplacer(".", "-", ":", "-").Replace(address.String())
	if strings.HasSuffix(label, "-") {
		return label + "0"
	}
	return label
}

// dial follows a connection to the first pod of each cluster. The client chooses the pod, so the shares are those of the DNS records.
func (q *question) dial(pods []headlessPod) error {
	q.out.Chosen = true
	for number := range pods[0].Ports {
		if len(pods[0].Ports) == 1 {
			q.call.Port = cmp.Or(q.call.Port, number)
		}
	}
	port := cmp.Or(q.call.Port, 80)
	q.out.Port = cmp.Or(pods[0].Ports[port], port)
	records := len(slices.DeleteFunc(slices.Clone(pods), func(p headlessPod) bool { return p.excluded != "" }))
	if records == 0 {
		q.step(Listener, Origin{}, nil, "none", fmt.Sprintf("DNS has no record for %s, which is %s", pods[0].name, pods[0].excluded))
		return nil
	}
	var shares []Share
	reached := map[mesh.ClusterName]mesh.ClusterName{}
	for _, p := range pods {
		e, cluster := Endpoint{Name: p.Hostname, Weight: 1, Excluded: p.excluded}, p.Cluster
		if p.excluded == "" {
			if _, followed := reached[p.Cluster]; !followed {
				var err error
				if reached[p.Cluster], err = q.dialPod(p, port); err != nil {
					return err
				}
			}
			e.Healthy, e.Load, cluster = !p.Unready, 1/float64(records), reached[p.Cluster]
		}
		i := slices.IndexFunc(shares, func(s Share) bool { return s.Cluster == cluster })
		if i < 0 {
			i, shares = len(shares), append(shares, Share{Host: q.out.Host, Cluster: cluster})
		}
		shares[i].Predicted += e.Load
		shares[i].Endpoints = append(shares[i].Endpoints, e)
	}
	if q.out.Verdict == Forwarded {
		q.out.Shares = shares
	}
	return nil
}

// dialPod returns the cluster to which the mesh carries a connection, or "".
func (q *question) dialPod(p headlessPod, port uint32) (mesh.ClusterName, error) {
	host, target := q.out.Host, cmp.Or(p.Ports[port], port)
	q.out.Host, q.out.Shares = p.name, nil
	f, err := q.listen(netip.AddrPortFrom(p.Address, uint16(target)))
	if q.out.Host = host; len(q.out.Shares) > 0 {
		return q.out.Shares[0].Cluster, nil
	}
	if f == nil {
		return "", err
	}
	if p.Cluster == q.Snapshot.Identity.Self { // a ServiceEntry has claimed the address
		return "", q.follow(f)
	}
	c, _, err := resource[*clusterv3.Cluster](q.state, xds.ClusterType, f.tcp.GetCluster())
	if err != nil {
		return "", err
	}
	for number, to := range p.Ports {
		if to == target && (p.Ports[port] != target || number < port) {
			port = number // the SNI name has the Service's lowest port with that target
		}
	}
	at := server{cluster: p.Cluster, listener: translate.EgressName(p.Cluster), podSNI: mesh.PodSNI(p.Hostname, port, host)}
	if verdict, err := q.peers([]picked{{cluster: c, server: at, load: 1}}); verdict != Forwarded {
		return "", err
	}
	q.out.Verdict = Forwarded
	return p.Cluster, nil
}
