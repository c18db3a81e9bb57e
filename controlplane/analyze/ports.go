package analyze

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/rule/envoyfilter"
)

// portSummary has the ports of some workloads on which not all traffic is HTTP.
type portSummary struct {
	tcp, detected portSet
	// tcpOnly are the workloads that have ports, but none that carries HTTP. someHTTP is set if any workload has such a port.
	tcpOnly  []*mesh.Workload
	someHTTP bool
	// leads has the pairs of a Service's port and the workload's.
	leads map[[2]uint32]bool
}

// portSet has descriptions of ports, sorted, by the number at which the workload listens; 0 if that is unknown.
type portSet map[uint32][]string

// workloadPort is one port at which a workload accepts traffic.
type workloadPort struct {
	mesh.Port
	target uint32
	owner  string // the Service or the gateway
}

// portsOf returns the ports of a workload. A gateway's are those of its Gateways, whatever protocol its Service declares.
func (z *Analyzer) portsOf(w *mesh.Workload) (out []workloadPort) {
	if w.Ingress {
		for number, s := range z.groupOf(w).serversByPort() {
			p := workloadPort{mesh.Port{Number: number, Protocol: mesh.HTTP}, number, "gateway " + w.Name.String()}
			if s.Whole {
				p.Protocol = mesh.TCP
			}
			if z.assumesWorkloads() {
				p.owner = s.Object.String()
			}
			out = append(out, p)
		}
		return out
	}
	if z.isForeignGateway(w.Labels) {
		return nil
	}
	for _, s := range z.servicesOf(w) {
		for _, p := range s.Ports {
			if target := s.TargetPortAt(w, p); target != 0 || z.assumesWorkloads() {
				out = append(out, workloadPort{z.effective(p), target, s.Name.String()})
			}
		}
	}
	return out
}

func (z *Analyzer) portSummary(s *selection) *portSummary {
	return s.ports.get(func() *portSummary {
		sum, seen := &portSummary{tcp: portSet{}, detected: portSet{}, leads: map[[2]uint32]bool{}}, map[workloadPort]bool{}
		for _, w := range s.workloads {
			ports := z.portsOf(w)
			if slices.ContainsFunc(ports, func(p workloadPort) bool { return p.CarriesHTTP() }) {
				sum.someHTTP = true
			} else if len(ports) > 0 {
				sum.tcpOnly = append(sum.tcpOnly, w)
			}
			for _, p := range ports {
				sum.leads[[2]uint32{p.Number, p.target}] = true
				if !p.CarriesTCP() || seen[p] {
					continue
				}
				seen[p] = true
				set := sum.tcp
				if p.Detect {
					set = sum.detected
				}
				set[p.target] = append(set[p.target], fmt.Sprintf("%d of %s", p.Number, p.owner))
			}
		}
		for _, set := range []portSet{sum.tcp, sum.detected} {
			for _, names := range set {
				slices.Sort(names)
			}
		}
		return sum
	})
}

// list describes the ports whose number is accepted; "" if there are none.
func (s portSet) list(accept func(number uint32) bool) string {
	var names []string
	total := 0
	for _, number := range slices.Sorted(maps.Keys(s)) {
		if accept(number) {
			total += len(s[number])
			names = append(names, s[number][:min(len(s[number]), mostListed-len(names))]...)
		}
	}
	text := strings.Join(names, ", ")
	if total > len(names) {
		text += fmt.Sprintf(" and %d more", total-len(names))
	}
	return text
}

// portFilter returns a function that reports whether any of some rules can match traffic to a port. For the unknown port 0 it reports
// whether they do so on every port.
func portFilter(rules ...*rule.Meant) func(number uint32) bool {
	var permissions []*rbacv3.Permission
	for _, m := range rules {
		if policy := (&rbacv3.Policy{}); m != nil && proto.Unmarshal(m.What, policy) == nil {
			permissions = append(permissions, policy.Permissions...)
		}
	}
	return func(number uint32) bool {
		return slices.ContainsFunc(permissions, func(p *rbacv3.Permission) bool { return canBe(true, p, number) })
	}
}

// canBe reports whether a permission can evaluate to want for traffic to a port.
func canBe(want bool, p *rbacv3.Permission, number uint32) bool {
	some := func(set *rbacv3.Permission_Set) bool {
		return slices.ContainsFunc(set.GetRules(), func(p *rbacv3.Permission) bool { return canBe(want, p, number) })
	}
	every := func(set *rbacv3.Permission_Set) bool {
		return !slices.ContainsFunc(set.GetRules(), func(p *rbacv3.Permission) bool { return !canBe(want, p, number) })
	}
	switch r := p.Rule.(type) {
	case *rbacv3.Permission_DestinationPort:
		return number != 0 && (r.DestinationPort == number) == want
	case *rbacv3.Permission_NotRule:
		return canBe(!want, r.NotRule, number)
	case *rbacv3.Permission_AndRules:
		return want && every(r.AndRules) || !want && some(r.AndRules)
	case *rbacv3.Permission_OrRules:
		return want && some(r.OrRules) || !want && every(r.OrRules)
	}
	return true
}

const limitToHTTP = "limit the rule to HTTP ports with to.operation.ports, and add a separate rule for TCP ports"

// onlyHTTP finds the rules of an AuthorizationPolicy that need HTTP but apply to other traffic.
func (a *analysis) onlyHTTP(policy *rule.Access, s *selection) {
	ports := a.portSummary(s)
	var connections, httpOnly []*rule.Meant // what the rules match on TCP ports; the rules with HTTP fields
	for i := range policy.Rules {
		r := &policy.Rules[i]
		connections = append(connections, r.TCP)
		if r.Unknowable.Path == "" {
			continue
		}
		httpOnly = append(httpOnly, r.HTTP)
		effect := "the rule allows nothing on that port"
		if r.TCP != nil {
			effect = "on that port the rule ignores the field, so it matches more connections"
		}
		matches := portFilter(r.HTTP)
		if list := ports.tcp.list(matches); list != "" {
			a.warn(mesh.CodeHTTPOnly, r.Unknowable, limitToHTTP, "the field applies only to HTTP, and port %s is TCP: %s", list, effect)
		} else if policy.Effect == rule.Refuse && len(s.workloads) == 0 && a.coverage.partial && matches(0) && !a.isForeignGateway(policy.Labels) {
			a.add(mesh.LevelInfo, mesh.CodeHTTPOnly, r.Unknowable, limitToHTTP, "the field applies only to HTTP: if a selected workload has a TCP port, the rule ignores the field there and denies more connections")
		}
	}
	matchesTCP, needsHTTP := portFilter(connections...), portFilter(httpOnly...)
	switch policy.Effect {
	case rule.Ask:
		if list := ports.tcp.list(matchesTCP); list != "" {
			a.warn(mesh.CodeAsksHTTP, policy.Origin, "limit the policy to HTTP ports with to.operation.ports", "port %s is TCP, and external authorization supports only HTTP and gRPC: matching connections are denied", list)
		}
		a.closedToTCP(policy, ports.detected.list(matchesTCP), "the policy denies matching connections that are not HTTP")
	case rule.Refuse:
		a.closedToTCP(policy, ports.detected.list(needsHTTP), "for connections that are not HTTP the policy ignores its HTTP fields, so it denies more of them")
	case rule.Admit:
		closed := func(number uint32) bool { return needsHTTP(number) && !matchesTCP(number) }
		a.closedToTCP(policy, ports.detected.list(closed), "the policy allows only HTTP there")
	}
}

const declareProtocol = "declare the protocol in the Service: name the port http-… or tcp-…, or set appProtocol"

// closedToTCP reports ports without a declared protocol on which a policy denies protocols other than HTTP.
func (a *analysis) closedToTCP(policy *rule.Access, ports, effect string) {
	if ports != "" {
		a.add(mesh.LevelInfo, mesh.CodeUndeclaredPort, policy.Origin, declareProtocol,
			"port %s declares no protocol: %s", ports, effect)
	}
}

// jwtPorts finds a RequestAuthentication that has no effect on a workload.
func (a *analysis) jwtPorts(policy *rule.Access, s *selection) {
	ports := a.portSummary(s)
	if n := len(ports.tcpOnly); n > 0 {
		level, who := mesh.LevelWarning, a.describe(ports.tcpOnly[0])
		if len(policy.Labels) == 0 && ports.someHTTP { // a namespace usually has some TCP servers
			level = mesh.LevelInfo
		}
		if n > 1 {
			who += fmt.Sprintf(" and %d more", n-1)
		}
		a.add(level, mesh.CodeJWTOnTCP, at(policy.Origin, "spec.selector"), "if the port serves HTTP, name it http-… or set appProtocol; otherwise protect it with an AuthorizationPolicy on client identities",
			"the RequestAuthentication has no effect on %s: all ports are TCP, and JWTs are verified only in HTTP requests", who)
	}
}

func copiesClaims(policy *rule.Access) bool {
	return slices.ContainsFunc(policy.Issuers, func(i rule.Issuer) bool { return i.SetsHeaders })
}

// needsHTTP finds the undeclared ports that claims in headers, rate limits or HTTP filters close to other protocols.
func (a *analysis) needsHTTP(policy *rule.Access, s *selection) {
	sum := a.portSummary(s)
	ports := sum.detected.list(func(number uint32) bool {
		return policy.Extension == nil || slices.ContainsFunc(policy.Extension.Filters, func(f envoyfilter.Filter) bool {
			return f.Sidecars && f.Guards() && (f.Port == 0 || f.Port == number || sum.leads[[2]uint32{f.Port, number}])
		})
	})
	a.closedToTCP(policy, ports, "connections that are not HTTP are denied, because they could skip the policy or forge headers")
}

// forgeableHeaders finds the undeclared ports of a Service whose sidecars pass bytes on without sanitizing headers.
func (a *analysis) forgeableHeaders(s *mesh.Service) {
	var ports []string
	for _, p := range s.Ports {
		if a.effective(p).Detect {
			ports = append(ports, fmt.Sprint(p.Number))
		}
	}
	unguarded := func(w *mesh.Workload) bool {
		return !w.Bare && !w.Ingress && !slices.ContainsFunc(a.authentication(w).Said, copiesClaims)
	}
	backends := a.snapshot.Backends.At(s.Name)
	if len(ports) == 0 || backends == nil || !slices.ContainsFunc(backends.Instances, unguarded) {
		return
	}
	a.add(mesh.LevelInfo, mesh.CodeForgeableHeaders, rule.Origin{Path: "spec.ports"}, declareProtocol,
		"port %s declares no protocol: a client that may open a TCP connection there can forge x-forwarded-client-cert",
		strings.Join(ports, ", "))
}
