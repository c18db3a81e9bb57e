package ondemand

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
)

// directory finds a host's listener by its name. It follows the configuration only when a connection needs it.
type directory struct {
	table   *hostload.Table // nil unless the mesh routes by host
	version string          // of table

	state     xds.State
	listeners map[string]hostListener // by listener name
	byHost    map[string]hostListener // by HOST:PORT
}

type hostListener struct {
	hostPort     string
	at           netip.AddrPort
	http, opaque bool // what it accepts
}

// precedes prefers a host's virtual IP, and otherwise its highest address.
func (l hostListener) precedes(other hostListener) bool {
	if virtual := mesh.Virtual.Contains(l.at.Addr()); virtual != mesh.Virtual.Contains(other.at.Addr()) {
		return virtual
	}
	return l.at.Compare(other.at) > 0
}

func (d *directory) tableOf(state xds.State) *hostload.Table {
	if r, _ := state.Get(xds.OnDemandType, hostload.Resource); r.Version != d.version {
		var m workloadpb.OnDemand
		d.version, d.table = r.Version, &hostload.Table{}
		if r.Body.UnmarshalTo(&m) != nil || json.Unmarshal(m.ByHost, d.table) != nil {
			d.table = nil
		}
	}
	return d.table
}

// listener returns that of a host and port, or the zero value.
func (d *directory) listener(state xds.State, host string, port uint16) hostListener {
	changed, removed := xds.Diff(d.state, state, xds.ListenerType)
	d.state = state
	if d.listeners == nil {
		d.listeners = map[string]hostListener{}
	}
	for _, name := range slices.Concat(removed, changed) {
		delete(d.listeners, name)
		d.byHost = nil
		if r, ok := state.Get(xds.ListenerType, name); ok {
			d.listeners[name] = describeListener(r)
		}
	}
	if d.byHost == nil {
		d.byHost = map[string]hostListener{}
		for _, l := range d.listeners {
			if l.precedes(d.byHost[l.hostPort]) {
				d.byHost[l.hostPort] = l
			}
		}
	}
	return d.byHost[fmt.Sprintf("%s:%d", host, port)]
}

// describeListener returns the zero value for a listener that is not a host's. The default chain is named after host and port.
func describeListener(r xds.Resource) hostListener {
	at, l := listenerAddress(r.Name), &listenerv3.Listener{}
	if !at.IsValid() || r.Body.UnmarshalTo(l) != nil {
		return hostListener{}
	}
	http, opaque := slices.ContainsFunc(append(l.FilterChains, l.DefaultFilterChain), readsHTTP), l.FilterChainMatcher != nil
	if !http && !opaque { // one pod of a headless import
		return hostListener{}
	}
	return hostListener{l.GetDefaultFilterChain().GetName(), at, http, opaque}
}

func readsHTTP(chain *listenerv3.FilterChain) bool {
	return slices.ContainsFunc(chain.GetFilters(), func(f *listenerv3.Filter) bool {
		return f.GetTypedConfig().MessageIs(&hcmv3.HttpConnectionManager{})
	})
}

// candidates returns the hosts that a Host header or an SNI can mean on a port, the strongest first. A name without any needs
// no control plane.
func candidates(t *hostload.Table, state xds.State, namespace, name string, port uint16, tls bool) (hosts []string) {
	name, _, _ = strings.Cut(strings.ToLower(name), ":")
	name, absolute := strings.CutSuffix(name, ".")
	if _, err := netip.ParseAddr(name); err == nil || name == "" || len(name) > mesh.MaxObjectName {
		return nil
	}
	name = mesh.ClusterDomain(t.ClusterDomain).Canonical(name)
	service := name
	if !absolute {
		service = expand(name, namespace)
	}
	isRouted := func(host string) bool { return !tls && t.Has(hostload.Routed, host, port) }
	isService := func(host string) bool {
		_, domain, _ := strings.Cut(host, ".")
		return !tls && mesh.IsSubdomain(host) && t.Has(hostload.Domain, domain, port) && !isRouted(host)
	}
	isEntry := func(host string) bool {
		_, known := state.Get(xds.NameTableType, host)
		return known && !isServiceName(host)
	}
	add := func(is func(string) bool, names ...string) {
		hosts = append(hosts, slices.DeleteFunc(slices.Clone(names), func(host string) bool { return !is(host) })...)
	}
	if target, ok := t.Aliases[service]; ok {
		add(isRouted, service)
		add(isEntry, target)
		service = target
	}
	add(isService, service)
	covering := []string{name}
	for _, rest, ok := strings.Cut(name, "."); ok && !isServiceName(name); _, rest, ok = strings.Cut(rest, ".") {
		covering = append(covering, "*."+rest)
	}
	add(isEntry, covering...)
	add(isRouted, covering...)
	return hosts
}

func isServiceName(name string) bool {
	_, _, ok := mesh.ParseHost(mesh.Host(name))
	return ok
}

// expand returns the full form of a Service's short name, and any other name unchanged.
func expand(name, namespace string) string {
	switch labels := strings.Split(name, "."); {
	case len(labels) == 1:
		return string(mesh.ServiceName{Name: name, Namespace: namespace}.LocalHost())
	case len(labels) == 2, len(labels) == 3 && labels[2] == "svc":
		return string(mesh.ServiceName{Name: labels[0], Namespace: labels[1]}.LocalHost())
	}
	return name
}
