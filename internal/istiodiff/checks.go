package istiodiff

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
)

// check is a sign that needs several fields or objects.
type check struct {
	kind string
	// about completes "any KIND that" in the manual.
	about string
	holds func(*index, Object) bool
}

var checks = map[string]check{
	"routesHeadlessService":  {"VirtualService", "routes a headless Service", (*index).routesHeadlessService},
	"routesAliasAndTarget":   {"VirtualService", "routes an alias of a routed host", (*index).routesAliasAndTarget},
	"contestsHost":           {"VirtualService", "competes with another namespace for a host", (*index).contestsHost},
	"hiddenBySidecar":        {"VirtualService", "routes another namespace's Service, and that a Sidecar omits", (*index).hiddenBySidecar},
	"namesHeadlessServer":    {"DestinationRule", "has subjectAltNames for a headless Service", (*index).namesHeadlessServer},
	"portOmitsDisable":       {"DestinationRule", "has the mode DISABLE, and a port without tls", (*index).portOmitsDisable},
	"originatesWithoutSNI":   {"DestinationRule", "originates TLS to a Service without sni", (*index).originatesWithoutSNI},
	"addsAuthorizer":         {"AuthorizationPolicy", "names a second provider in its namespace", (*index).addsAuthorizer},
	"takesTCPPort":           {"ServiceEntry", "has a TCP port and no addresses", (*index).takesTCPPort},
	"entryUnderRegistryOnly": {"ServiceEntry", "is the first with HTTP or TLS ports under REGISTRY_ONLY", (*index).entryUnderRegistryOnly},
}

// index holds what checks need to know about the other objects.
type index struct {
	root string
	// headless has an item for each Service, and routers has the namespaces that route a host for all clients.
	headless map[mesh.Host]bool
	routers  map[mesh.Host]map[string]bool
	// targets has those of ExternalName Services, and routed the hosts that sidecars of any namespace route.
	targets map[mesh.Host]mesh.Host
	routed  map[mesh.Host]bool
	// scopes counts the Sidecars that omit some namespaces, and listing those of them that list a namespace.
	scopes       int
	listing      map[string]int
	registryOnly bool
	// providers has the first external authorizer of each namespace.
	providers map[string]string
	// namedEntry is the first ServiceEntry that clients select by Host or SNI.
	namedEntry string
}

func newIndex(objects []Object) *index {
	x := &index{
		root: "istio-system", headless: map[mesh.Host]bool{}, routers: map[mesh.Host]map[string]bool{}, listing: map[string]int{},
		targets: map[mesh.Host]mesh.Host{}, routed: map[mesh.Host]bool{}, providers: map[string]string{},
	}
	for _, o := range objects {
		switch o.Kind {
		case KindMeshConfig:
			x.root = append(o.texts("rootNamespace"), x.root)[0]
			x.registryOnly = x.registryOnly || o.has("outboundTrafficPolicy.mode", "REGISTRY_ONLY")
		case "Service":
			x.headless[o.host(o.Name)] = o.has("spec.clusterIP", "None")
			for _, target := range o.texts("spec.externalName") {
				x.targets[o.host(o.Name)] = o.host(target)
			}
		case "ServiceEntry":
			if x.namedEntry == "" && o.has("spec.ports.protocol", "HTTP", "HTTPS", "HTTP2", "GRPC", "TLS") {
				x.namedEntry = o.id()
			}
		case "AuthorizationPolicy":
			for _, name := range o.texts("spec.provider.name") {
				x.providers[o.Namespace] = cmp.Or(x.providers[o.Namespace], name)
			}
		case "Sidecar":
			x.addScope(o)
		case "VirtualService":
			for _, host := range o.meshHosts() {
				x.routed[host] = true
			}
			for _, host := range o.publicHosts() {
				if x.routers[host] == nil {
					x.routers[host] = map[string]bool{}
				}
				x.routers[host][o.Namespace] = true
			}
		}
	}
	return x
}

func (x *index) addScope(o Object) {
	x.registryOnly = x.registryOnly || o.has("spec.outboundTrafficPolicy.mode", "REGISTRY_ONLY")
	listed := map[string]bool{}
	for _, host := range o.texts("spec.egress.hosts") {
		namespace, _, _ := strings.Cut(host, "/")
		listed[strings.Replace(namespace, ".", o.Namespace, 1)] = true
	}
	if len(listed) == 0 || listed["*"] {
		return
	}
	x.scopes++
	for namespace := range listed {
		x.listing[namespace]++
	}
}

func (x *index) routesHeadlessService(o Object) bool {
	return slices.ContainsFunc(o.meshHosts(), func(host mesh.Host) bool { return x.headless[host] })
}

func (x *index) routesAliasAndTarget(o Object) bool {
	return slices.ContainsFunc(o.meshHosts(), func(host mesh.Host) bool { return x.routed[x.targets[host]] })
}

func (x *index) contestsHost(o Object) bool {
	return slices.ContainsFunc(o.publicHosts(), func(host mesh.Host) bool {
		overServices := strings.HasPrefix(string(host), "*") && strings.HasSuffix(string(host), ".local")
		return len(x.routers[host]) > 1 || overServices && o.Namespace != x.root && !o.owns(host)
	})
}

func (x *index) hiddenBySidecar(o Object) bool {
	return x.listing[o.Namespace] < x.scopes && slices.ContainsFunc(o.publicHosts(), func(host mesh.Host) bool {
		_, isService := x.headless[host]
		return isService && !o.owns(host)
	})
}

func (x *index) namesHeadlessServer(o Object) bool {
	return slices.ContainsFunc(o.texts("spec.host"), func(name string) bool { return x.headless[o.host(name)] }) &&
		len(o.texts("spec.trafficPolicy.tls.subjectAltNames"))+len(o.texts("spec.trafficPolicy.portLevelSettings.tls.subjectAltNames")) > 0
}

func (x *index) portOmitsDisable(o Object) bool {
	const ports = "spec.trafficPolicy.portLevelSettings"
	return o.has("spec.trafficPolicy.tls.mode", "DISABLE") && len(o.texts(ports)) > len(o.texts(ports+".tls"))
}

func (x *index) originatesWithoutSNI(o Object) bool {
	toService := func(name string) bool { return strings.Contains(string(o.host(name)), ".svc.") }
	lacksSNI := func(tls string) bool { return o.has(tls+".mode", "SIMPLE", "MUTUAL") && len(o.texts(tls+".sni")) == 0 }
	return slices.ContainsFunc(o.texts("spec.host"), toService) &&
		(lacksSNI("spec.trafficPolicy.tls") || lacksSNI("spec.trafficPolicy.portLevelSettings.tls"))
}

func (x *index) addsAuthorizer(o Object) bool {
	return slices.ContainsFunc(o.texts("spec.provider.name"), func(name string) bool {
		return name != x.providers[o.Namespace] || name != cmp.Or(x.providers[x.root], name)
	})
}

func (x *index) takesTCPPort(o Object) bool {
	keepsAddress := len(o.texts("spec.resolution")) == 0 || o.has("spec.resolution", "NONE")
	asInIstio := x.registryOnly && (o.Namespace == x.root || o.private()) || !x.registryOnly && keepsAddress
	return !asInIstio && len(o.texts("spec.addresses")) == 0 && o.has("spec.ports.protocol", "TCP", "MONGO", "MYSQL", "REDIS")
}

func (x *index) entryUnderRegistryOnly(o Object) bool {
	return x.registryOnly && o.id() == x.namedEntry
}

// texts returns the values of a field.
func (o Object) texts(field string) (all []string) {
	search(o.Fields, field, func(value any) bool {
		all = append(all, fmt.Sprint(value))
		return false
	})
	return all
}

// has reports whether a field has one of some values, in any case.
func (o Object) has(field string, values ...string) bool {
	return search(o.Fields, field, func(value any) bool {
		text, _ := value.(string)
		return slices.ContainsFunc(values, func(v string) bool { return strings.EqualFold(v, text) })
	})
}

// host returns the host that a name in the object means. A Service's has the default cluster domain.
func (o Object) host(name string) mesh.Host {
	service, _, isService := strings.Cut(name, ".svc.")
	if !strings.Contains(name, ".") {
		service, isService = name+"."+o.Namespace, true
	}
	if isService {
		return mesh.Host(service + ".svc.cluster.local")
	}
	return mesh.Host(name)
}

func (o Object) owns(host mesh.Host) bool {
	return strings.Contains(string(host), "."+o.Namespace+".svc.")
}

func (o Object) private() bool {
	return len(o.texts("spec.exportTo")) == 1 && o.has("spec.exportTo", ".", o.Namespace)
}

// meshHosts returns the hosts that a VirtualService routes for sidecars.
func (o Object) meshHosts() (hosts []mesh.Host) {
	if len(o.texts("spec.gateways")) == 0 || o.has("spec.gateways", "mesh") {
		for _, name := range o.texts("spec.hosts") {
			hosts = append(hosts, o.host(name))
		}
	}
	return hosts
}

// publicHosts is meshHosts for the sidecars of other namespaces.
func (o Object) publicHosts() []mesh.Host {
	if o.private() {
		return nil
	}
	return o.meshHosts()
}
