package explain

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// Check is the question whether a workload of this cluster lets a caller in. Nothing is asked of how the caller gets there.
type Check struct {
	// Namespace, Account and Cluster are who calls; an empty Cluster is this one, an empty Account a caller of clear text.
	Namespace, Account string
	Cluster            mesh.ClusterName
	// Outside says that it calls from outside of the cluster, by an ingress gateway: To is a host, and Port the gateway's.
	Outside bool
	// Address is where the caller's connection comes from; invalid: not said.
	Address netip.Addr
	// To is whom it calls, as [Call.From]; In is the namespace of one that names none.
	To, In string
	Port   uint32 // of the workload; 0: its only one
	// Path, Method and Headers are those of a [Call].
	Path, Method string
	Headers      []Header
	// Claims are those of a token that the request brings along, rightly signed; nil: it has none.
	Claims map[string]any
	// AnyRequest asks about all requests of the caller, from any address. The result is then allowed unless all are denied.
	AnyRequest bool
	// TCP says that the caller sends no HTTP, which matters on a port whose protocol is detected.
	TCP    bool
	dryRun bool // see [caller]
}

// Ruled is the answer to a [Check].
type Ruled struct {
	Allowed bool
	// Origin is the rule that decided; nowhere where no object did.
	Origin Origin
	Reason string
	// Caller is the identity, Workload who was asked on which port.
	Caller   string
	Workload mesh.WorkloadName
	Port     uint32
	// Conditions are the rules by which only some requests pass, for [Check.AnyRequest].
	Conditions []Condition
}

// DryRun answers a check by the dry-run policies alone, as the sidecar evaluates them. It returns nil if none applies.
func DryRun(m Mesh, c Check) (*Ruled, error) {
	c.dryRun = true
	out, err := MayCall(m, c)
	if err != nil {
		return nil, err
	}
	if w := m.Snapshot.Workloads.At(out.Workload); w != nil && slices.ContainsFunc(build.Guard(m.Snapshot, w).Said, isDryRun) {
		return out, nil
	}
	if c.Outside && !out.Allowed && strings.HasPrefix(out.Origin.Object, config.KindAuthorizationPolicy) { // by a policy of the server behind the gateway
		return out, nil
	}
	return nil, nil
}

// MayCall answers a check, by the configuration that the workload's sidecar has.
func MayCall(m Mesh, c Check) (*Ruled, error) {
	trust := m.Snapshot.Identity
	if trust == nil {
		return nil, alone()
	}
	if c.Outside {
		return mayEnter(m, c)
	}
	if name, _, ok := mesh.ParseHost(mesh.Host(m.Snapshot.Mesh.Domain().Canonical(c.To))); ok { // a service is whoever is behind it
		c.To, c.In = name.Name, name.Namespace
	}
	q := &question{Mesh: m, call: Call{From: c.To, Namespace: c.In, Path: cmp.Or(c.Path, "/"), Method: cmp.Or(c.Method, "GET"), Headers: c.Headers}}
	w, _, err := q.find()
	if err != nil {
		return nil, err
	}
	p, err := served(m, w, c.Port)
	if err != nil && c.AnyRequest { // a workload without a Service is called by its address
		p = servedPort{number: c.Port}
	} else if err != nil {
		return nil, err
	}
	out := &Ruled{Workload: w.Name, Port: p.number}
	if c.Account != "" {
		cluster := cmp.Or(c.Cluster, trust.Self)
		out.Caller = mesh.WorkloadID(mesh.TrustDomainOf(cluster, trust.Federation), c.Namespace, c.Account).String()
		if _, err := mesh.ParseSPIFFEID(out.Caller); err != nil {
			return nil, hint.Wrap(hint.Code(err, CodeNoWorkload), "--from is NAMESPACE/ACCOUNT, or NAMESPACE/ACCOUNT@CLUSTER")
		}
	}
	server := netip.AddrPortFrom(addressLike(w, c.Address), uint16(p.number))
	at := caller{identity: out.Caller, server: server, address: c.Address, http: p.carriesHTTP(m) && !c.TCP, dryRun: c.dryRun}
	if c.AnyRequest {
		at.conditions = &out.Conditions
	}
	switch {
	case out.Caller == "":
	case cmp.Or(c.Cluster, trust.Self) == trust.Self:
		at.sni = mesh.SNI(p.of.Number, "", p.service.LocalHost())
	default:
		at.sni = mesh.SlotSNI(0, p.of.Number, "", p.service.ClusterSetHost())
	}
	at.claims = c.Claims
	at.request = newRequest(q.call, fmt.Sprintf("%s:%d", p.service.LocalHost(), p.of.Number))
	r, err := enter(m, w, at)
	if err != nil {
		return nil, fmt.Errorf("inbound configuration of %s: %w", w.Name, err)
	}
	out.Allowed, out.Origin, out.Reason = r.allowed, r.origin, r.reason
	if len(out.Conditions) > 0 && r.allowed {
		out.Origin = decisive(m, w, at, ruling{allowed: true, policy: out.Conditions[0].Rule})
	}
	return out, nil
}

func isDryRun(a *rule.Access) bool {
	return a.Effect == rule.DryRunAdmit || a.Effect == rule.DryRunRefuse
}

func alone() error {
	return hint.Wrap(hint.Code(errors.New("this cluster is not in a federation, so its proxies have no configuration"), CodeAlone),
		"create one with 'isthmus cluster init' or join one with 'isthmus cluster join'")
}

// servedPort is a port of a workload, with the service's port that leads there.
type servedPort struct {
	number  uint32
	of      mesh.Port
	service mesh.ServiceName
}

// carriesHTTP reports whether a check is about a request. It is wherever the sidecar would detect one.
func (p servedPort) carriesHTTP(m Mesh) bool {
	detected := p.of.Detect || p.of.Number == 0 && !mesh.IsOpaquePort(p.number)
	return p.of.Protocol.IsHTTP() || detected && !m.Snapshot.Mesh.ProtocolSettings().NoDetection
}

// served finds a port of a workload by its own number, or by that of a service; its only one for 0.
func served(m Mesh, w *mesh.Workload, wanted uint32) (servedPort, error) {
	var all []servedPort
	if serving := m.Snapshot.Serving.At(w.Name); serving != nil {
		for _, s := range serving.Services {
			for _, p := range s.Ports {
				if n := s.TargetPortAt(w, p); n != 0 {
					all = append(all, servedPort{n, p, s.Name})
				}
			}
		}
	}
	if len(all) == 0 {
		return servedPort{}, hint.Wrap(hint.Code(fmt.Errorf("workload %s serves no port", w.Name), CodeNoHost), "apply a Service that selects it")
	}
	for _, number := range []func(servedPort) uint32{func(p servedPort) uint32 { return p.number }, func(p servedPort) uint32 { return p.of.Number }} {
		for _, p := range all {
			if number(p) == wanted {
				return p, nil
			}
		}
	}
	several := slices.ContainsFunc(all, func(p servedPort) bool { return p.number != all[0].number })
	switch {
	case wanted != 0:
		return servedPort{number: wanted, service: all[0].service}, nil // closed, which the sidecar says
	case several:
		return servedPort{}, hint.Wrap(hint.Code(fmt.Errorf("workload %s serves several ports", w.Name), CodeGrammar), "specify one: --to WORKLOAD.NS:PORT")
	}
	return all[0], nil
}
