package health

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	httpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/proxy/envoy"
	"isthmus.dev/isthmus/proxy/tcpconn"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// probeTimeout is the longest time an application may take to answer a probe.
const probeTimeout = 500 * time.Millisecond

// busyProbeTimeout replaces it while other requests succeed. A health check often reports a lost database only after a timeout
// of its own.
const busyProbeTimeout = time.Minute

// app is one port of the application.
type app struct {
	address netip.AddrPort
	// protocol is what Envoy speaks to it.
	protocol mesh.Protocol
}

// appsOf are where the application listens, by port, according to the clusters that lead to it: the control plane knows
// the ports from the services that select this workload. None for a workload without a service, which then is ready
// when its proxy is.
func appsOf(state xds.State) []app {
	var out []app
	for r := range state.All(xds.ClusterType) {
		if !strings.HasPrefix(r.Name, xdsname.InboundPrefix) {
			continue
		}
		var c clusterv3.Cluster
		if r.Body.UnmarshalTo(&c) != nil {
			continue // Envoy says so
		}
		for _, locality := range c.GetLoadAssignment().GetEndpoints() {
			for _, e := range locality.GetLbEndpoints() {
				socket := e.GetEndpoint().GetAddress().GetSocketAddress()
				if ip, err := netip.ParseAddr(socket.GetAddress()); err == nil && socket.GetPortValue() > 0 && socket.GetPortValue() < 1<<16 {
					out = append(out, app{address: netip.AddrPortFrom(ip, uint16(socket.GetPortValue())), protocol: spoken(&c)})
				}
			}
		}
	}
	// Where a port has several protocols, TCP sorts first and is kept: every server accepts that probe.
	slices.SortFunc(out, func(a, b app) int {
		return cmp.Or(cmp.Compare(a.address.Port(), b.address.Port()), cmp.Compare(b.protocol, a.protocol))
	})
	return slices.CompactFunc(out, func(a, b app) bool { return a.address.Port() == b.address.Port() })
}

// spoken is the protocol of a cluster of the application.
func spoken(c *clusterv3.Cluster) mesh.Protocol {
	for _, raw := range c.GetTypedExtensionProtocolOptions() {
		var options httpv3.HttpProtocolOptions
		if raw.UnmarshalTo(&options) != nil {
			continue
		}
		if options.GetExplicitHttpConfig().GetHttp2ProtocolOptions() != nil {
			return mesh.GRPC
		}
		return mesh.HTTP
	}
	return mesh.TCP
}

// prober asks the application.
type prober struct {
	probe  mesh.Probe
	client http.Client
	// pending has the results of the background probes, at most one for each port. Monitor.Run owns it.
	pending    map[app]chan outcome
	background sync.WaitGroup
}

func newProber(probe mesh.Probe) *prober {
	return &prober{probe: probe, pending: map[app]chan outcome{}, client: http.Client{
		Transport:     &http.Transport{DisableKeepAlives: true, DialContext: dialApplication}, // no proxy of the environment's
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// asks tells whether the application is asked at all.
func (p *prober) asks() bool { return p.probe.Kind != mesh.ProbeNone }

func (p *prober) usesHTTP(a app) bool {
	return p.probe.Kind == mesh.ProbeHTTP && a.protocol == mesh.HTTP
}

// underTraffic checks a port on which requests succeed. That proves all that a TCP probe would. An HTTP probe runs in the
// background, because a busy application responds late, and a later call returns its result.
func (p *prober) underTraffic(ctx context.Context, a app) outcome {
	if !p.usesHTTP(a) {
		return lookHit
	}
	o := p.collect(a)
	if p.pending[a] == nil {
		result := make(chan outcome, 1)
		p.pending[a] = result
		p.background.Go(func() { result <- p.get(ctx, a.address, busyProbeTimeout) })
	}
	if o == lookSilent {
		return lookServing
	}
	return o
}

// collect removes and returns the result of a port's background probe, or lookSilent if there is none yet.
func (p *prober) collect(a app) outcome {
	select {
	case o := <-p.pending[a]:
		delete(p.pending, a)
		return o
	default:
		return lookSilent
	}
}

// look asks one port; loopback tells that it is refused but answers on a loopback address.
func (p *prober) look(ctx context.Context, a app) (o outcome, loopback bool) {
	switch {
	case !p.asks():
		return lookHit, false
	case p.usesHTTP(a):
		o = p.get(ctx, a.address, probeTimeout)
	default:
		o = accepts(ctx, a.address)
	}
	if o != lookRefused || a.address.Addr().IsLoopback() {
		return o, false
	}
	for _, ip := range []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1}), netip.IPv6Loopback()} {
		loopback = loopback || accepts(ctx, netip.AddrPortFrom(ip, a.address.Port())) == lookHit
	}
	return o, loopback
}

// dialApplication connects from the address that the redirect exempts. Otherwise a sidecar that is recognized by its user would
// probe its own inbound listener.
func dialApplication(ctx context.Context, network, address string) (net.Conn, error) {
	dialer := net.Dialer{Timeout: probeTimeout}
	if to, err := netip.ParseAddrPort(address); err == nil && !to.Addr().IsLoopback() {
		dialer.LocalAddr = &net.TCPAddr{IP: ipstack.SourceFor(to.Addr()).AsSlice()}
	}
	return dialer.DialContext(ctx, network, address)
}

// accepts checks a port in the kernel's table, because servers such as MySQL count a connection without a handshake as an error,
// and block its source. It connects only if it sees no listener: NAT rules may still lead to one.
func accepts(ctx context.Context, addr netip.AddrPort) outcome {
	var kernel tcpconn.Table
	defer kernel.Close()
	if s, found, _ := kernel.Find(addr, netip.AddrPort{}); s.Full {
		return lookSilent
	} else if found {
		return lookHit
	}
	conn, err := dialApplication(ctx, "tcp", addr.String())
	if err != nil {
		return outcomeOf(err)
	}
	conn.Close()
	return lookHit
}

// get asks for the probe's path. Redirects are an answer.
func (p *prober) get(ctx context.Context, addr netip.AddrPort, timeout time.Duration) outcome {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr.String()+p.probe.Path, nil)
	if err != nil {
		return lookFailed
	}
	req.Header.Set("User-Agent", "isthmus-probe")
	resp, err := p.client.Do(req)
	if err != nil {
		return outcomeOf(err)
	}
	resp.Body.Close()
	if resp.StatusCode < 200 || resp.StatusCode >= 400 {
		return lookFailed
	}
	return lookHit
}

func outcomeOf(err error) outcome {
	var late net.Error
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return lookRefused
	case errors.As(err, &late) && late.Timeout():
		return lookSilent
	}
	return lookFailed
}

// readTraffic reads what Envoy counted of the application's ports: by the page of clusters, whose filter leaves out all others
// at once. That of statistics looks at each statistic of every service, 30 ms of Envoy's time at 1,000 services.
func readTraffic(ctx context.Context, admin *envoy.Admin, apps []app) (map[uint16]usage, error) {
	text, err := admin.Text(ctx, http.MethodGet, "/clusters?format=json&filter="+url.QueryEscape("^"+regexp.QuoteMeta(xdsname.InboundPrefix)))
	if err != nil {
		return nil, err
	}
	return trafficOf([]byte(text), apps)
}

// trafficOf reads Envoy's page of clusters (envoy.admin.v3.Clusters). A request of a TCP port is a connection that was made;
// of HTTP those count that were answered, with anything but a server error. Several clusters may lead to one port.
func trafficOf(clusters []byte, apps []app) (map[uint16]usage, error) {
	var doc struct {
		Clusters []struct {
			Hosts []struct {
				Address struct {
					Socket struct {
						Port uint16 `json:"port_value"`
					} `json:"socket_address"`
				} `json:"address"`
				Stats []struct {
					Name  string `json:"name"`
					Value uint64 `json:"value,string"` // absent if 0
				} `json:"stats"`
			} `json:"host_statuses"`
		} `json:"cluster_statuses"`
	}
	if err := json.Unmarshal(clusters, &doc); err != nil {
		return nil, fmt.Errorf("envoy's clusters: %w", err)
	}
	out := map[uint16]usage{}
	done := map[uint16]string{}
	for _, a := range apps {
		out[a.address.Port()], done[a.address.Port()] = usage{}, "rq_success"
		if !a.protocol.IsHTTP() {
			done[a.address.Port()] = "rq_total"
		}
	}
	for _, c := range doc.Clusters {
		for _, h := range c.Hosts {
			port := h.Address.Socket.Port
			t, ok := out[port]
			if !ok {
				continue
			}
			for _, s := range h.Stats {
				switch s.Name {
				case done[port]:
					t.done += s.Value
				case "cx_connect_fail":
					t.failed += s.Value
				}
			}
			out[port] = t
		}
	}
	return out, nil
}
