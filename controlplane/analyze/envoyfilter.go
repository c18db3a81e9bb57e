package analyze

import (
	"fmt"
	"slices"

	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/internal/envoyfilter"
	"isthmus.dev/isthmus/internal/settings"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// extension finds what an EnvoyFilter needs and the mesh lacks.
func (a *analysis) extension(said *rule.Access, s *selection) {
	e, m := said.Extension, a.snapshot.Mesh
	at := func(path string) rule.Origin {
		return rule.Origin{Object: said.Object, Path: path, File: said.File, Line: said.Line}
	}
	if e.Invalid {
		return
	}
	if e.Lua != "" && (m == nil || !slices.Contains(m.LuaNamespaces, said.Object.Namespace)) {
		effect := "every request that it would guard is denied"
		if m != nil && m.RequireGuards != nil && !*m.RequireGuards || (m == nil || m.RequireGuards == nil) && a.snapshot.Unguarded {
			effect = "the object has no effect"
		}
		a.add(mesh.LevelError, envoyfilter.CodeLua, at(e.Lua),
			fmt.Sprintf("have an administrator add %s to %s in MeshSettings; Lua can read the proxy's keys",
				said.Object.Namespace, settings.LuaNamespaces.Field),
			"Lua is not enabled for namespace %s, so %s", said.Object.Namespace, effect)
	}
	if e.HeaderCase != "" && !m.ProtocolSettings().PreserveHeaderCase {
		a.add(mesh.LevelError, envoyfilter.CodeHeaderCase, at(e.HeaderCase),
			"set defaultConfig.proxyHeaders.preserveHttp1HeaderCase: true in MeshSettings",
			"the patch has no effect, because the case of headers is a setting of the whole mesh")
	}
	for _, f := range e.Filters {
		if f.Anchor != "" && !envoyfilter.IsIstios(f.Anchor) && !a.inserts(said.Object.Namespace, f.Anchor) {
			a.warn(envoyfilter.CodeMisses, at(f.Path), "name a filter that an EnvoyFilter inserts, or "+envoyfilter.RouterName,
				"no proxy has the filter %q, so %s runs after all others; Istio would skip it", f.Anchor, f.Name)
		}
		if f.Port != 0 && !f.Sidecars && len(s.gateways) > 0 && !slices.ContainsFunc(s.gateways, a.listensOn(f.Port)) {
			a.warn(envoyfilter.CodeMisses, at(f.Path), "use the port of a Gateway's server",
				"no selected gateway has the port %d, so %s does not run", f.Port, f.Name)
		}
	}
	for _, server := range e.Servers {
		a.filterServer(server, at(server.Path))
	}
	if e.Guards(false) {
		a.needsHTTP(said, s)
	}
}

// inserts reports whether an EnvoyFilter for a namespace's proxies inserts a filter of that name.
func (a *analysis) inserts(namespace, name string) bool {
	named := func(o *rule.Access) bool {
		return o.Extension != nil && slices.ContainsFunc(o.Extension.Filters, func(f envoyfilter.Filter) bool { return f.Name == name })
	}
	return slices.ContainsFunc(append(a.snapshot.Roots(), namespace), func(namespace string) bool {
		gate := a.snapshot.Access.At(namespace)
		return gate != nil && slices.ContainsFunc(gate.All, named)
	})
}

func (a *analysis) listensOn(port uint32) func(*mesh.Workload) bool {
	has := func(s rule.Server) bool { return s.Port == port || s.ExposedPort() == port }
	return func(w *mesh.Workload) bool {
		return slices.ContainsFunc(build.FrontsOf(a.snapshot, w), func(f *rule.Front) bool { return slices.ContainsFunc(f.Listen.Servers, has) })
	}
}

// filterServer finds a server that a filter cannot call.
func (a *analysis) filterServer(server envoyfilter.Server, at rule.Origin) {
	const effect = "the filter's calls fail"
	name := mesh.Host(server.Host)
	host := a.host(name)
	if host == nil {
		if a.hostAbsence(name) == mesh.LevelWarning {
			a.warn(envoyfilter.CodeMisses, at, "create its Service or ServiceEntry", "%s is no host of the mesh, so %s", name, effect)
		}
		return
	}
	if port, ok := host.Port(server.Port); !ok {
		a.warn(envoyfilter.CodeMisses, at, "available ports: "+numbersOf(host.Ports), "%s has no port %d, so %s", name, server.Port, effect)
	} else if server.GRPC && port.Protocol != mesh.GRPC {
		a.warn(envoyfilter.CodeMisses, at, "in its Service, name the port grpc or set appProtocol: grpc",
			"port %d of %s does not declare gRPC, so calls to pods without a sidecar fail", server.Port, name)
	}
}
