package scenario

import (
	"isthmus.dev/isthmus/test/kit/loadgen"
)

func (s *Scenario) virtualService(r Rule) []Object {
	route := r.Route
	host := s.Service(r.Service).Host(r.By)
	destination := func(b Backend) obj {
		return set(obj{"host": s.Service(b.Service).Host(r.By), "subset": b.Subset, "port": obj{"number": route.Port}})
	}
	var backends []obj
	for _, b := range route.Backends {
		backends = append(backends, obj{"destination": destination(b), "weight": b.Weight})
	}
	spec := obj{"hosts": list(host)}
	// Without a port, a sidecar keeps the one that was requested.
	rest := obj{"route": list(obj{"destination": set(obj{"host": host, "port": when(route.Ingress, obj{"number": route.Port})})})}
	match := set(obj{"port": when(!route.Ingress, route.Port)})
	var objects []Object
	if route.Ingress {
		host = IngressHost(r.Service, route.Port)
		spec = obj{"hosts": list(host), "gateways": list(r.Name())}
		server := obj{"hosts": list(host), "port": obj{"number": 80, "name": "http", "protocol": "HTTP"}}
		if route.Port == loadgen.TLSPort {
			server["port"], server["tls"] = obj{"number": 443, "name": "tls", "protocol": "TLS"}, obj{"mode": "PASSTHROUGH"}
		}
		gateway := obj{"selector": obj{"istio": "ingressgateway"}, "servers": list(server)}
		objects = append(objects, object(networking, "Gateway", r.Namespace, r.Name(), gateway))
	}
	switch route.Port {
	case loadgen.TCPPort:
		spec["tcp"] = list(obj{"match": list(match), "route": backends})
	case loadgen.TLSPort:
		match["sniHosts"] = list(host)
		spec["tls"] = list(obj{"match": list(match), "route": backends})
	default:
		match["uri"] = when(route.Match == ByPath, obj{"exact": MarkedPath})
		match["headers"] = when(route.Match == ByHeader, obj{MarkedHeader: obj{"exact": "yes"}})
		match["method"] = when(route.Match == ByMethod, obj{"exact": "POST"})
		first := route.istioActions(backends)
		first["match"] = when(len(set(match)) > 0, list(match))
		first["mirror"] = when(route.Mirror != "", destination(Backend{Service: route.Mirror}))
		spec["http"] = append(list(set(first)), when(len(match) > 0, list(rest))...)
	}
	pinned := obj{"isthmus.dev/failover": when(route.Pinned, "false")}
	return append(objects, object(networking, r.Kind, r.Namespace, r.Name(), spec).annotated(pinned))
}

func (r Route) istioActions(backends []obj) obj {
	switch r.Reply {
	case Redirect:
		return obj{"redirect": obj{"uri": RewrittenPath, "redirectCode": Redirect}}
	case Direct:
		return obj{"directResponse": obj{"status": Direct}}
	}
	all, tag := obj{"value": 100}, obj{"set": obj{loadgen.TagHeader: Tag}}
	actions := obj{
		"route": backends, "timeout": duration(r.TimeoutMs),
		"fault": set(obj{
			"abort": when(r.Reply == Abort, obj{"httpStatus": Abort, "percentage": all}),
			"delay": when(r.DelayMs > 0, obj{"fixedDelay": duration(r.DelayMs), "percentage": all}),
		}),
		"rewrite":    when(r.Rewrite, obj{"uri": RewrittenPath}),
		"headers":    set(obj{"request": when(r.Tag, tag), "response": when(r.ResponseHeader, tag)}),
		"corsPolicy": when(r.CORS, obj{"allowOrigins": list(obj{"exact": "https://app.example"})}),
	}
	if r.Retries != nil {
		actions["retries"] = r.Retries
	}
	return actions
}

func (s *Scenario) gatewayRoute(r Rule) []Object {
	route := r.Route
	ref := func(service string) obj {
		group, kind := mcs, "ServiceImport"
		if r.By == Local {
			group, kind = "", "Service"
		}
		return obj{"group": group, "kind": kind, "name": service, "namespace": s.Service(service).Namespace, "port": route.Port}
	}
	var backends []obj
	for _, b := range route.Backends {
		backend := ref(b.Service)
		backend["weight"] = b.Weight
		backends = append(backends, backend)
	}
	filter := func(use bool, kind, field string, value obj) []any {
		return when(use, list(obj{"type": kind, field: value}))
	}
	path := obj{"path": obj{"type": "ReplaceFullPath", "replaceFullPath": RewrittenPath}}
	tag := obj{"set": list(obj{"name": loadgen.TagHeader, "value": Tag})}
	var filters []any
	for _, f := range [][]any{
		filter(route.Reply == Redirect, "RequestRedirect", "requestRedirect", path),
		filter(route.Rewrite, "URLRewrite", "urlRewrite", path),
		filter(route.Tag, "RequestHeaderModifier", "requestHeaderModifier", tag),
		filter(route.ResponseHeader, "ResponseHeaderModifier", "responseHeaderModifier", tag),
		filter(route.Mirror != "", "RequestMirror", "requestMirror", obj{"backendRef": ref(route.Mirror)}),
		filter(route.CORS, "CORS", "cors", obj{"allowOrigins": list("https://app.example")}),
	} {
		filters = append(filters, f...)
	}
	match := set(obj{
		"path":    when(route.Match == ByPath, obj{"type": "Exact", "value": MarkedPath}),
		"headers": when(route.Match == ByHeader, list(obj{"name": MarkedHeader, "value": "yes"})),
		"method":  when(route.Match == ByMethod, "POST"),
	})
	rules := list(set(obj{
		"matches": when(len(match) > 0, list(match)), "filters": filters, "backendRefs": when(route.Reply == 0, backends),
		"timeouts": set(obj{"request": duration(route.TimeoutMs)}),
	}))
	if len(match) > 0 {
		rules = append(rules, obj{"backendRefs": list(ref(r.Service))})
	}
	spec := obj{"parentRefs": list(ref(r.Service)), "rules": rules}
	var objects []Object
	if route.Ingress {
		spec["parentRefs"], spec["hostnames"] = list(obj{"name": r.Name()}), list(IngressHost(r.Service, route.Port))
		objects = s.gateway(r)
	}
	return append(objects, object(gatewayAPI+"/v1", r.Kind, r.Namespace, r.Name(), spec))
}

// gateway returns the Gateway of a route of the Gateway API, and its ReferenceGrant.
func (s *Scenario) gateway(r Rule) []Object {
	listener := obj{"name": "main", "hostname": IngressHost(r.Service, r.Route.Port), "port": 80, "protocol": "HTTP"}
	if r.Kind == TLSRoute {
		listener["port"], listener["protocol"], listener["tls"] = 443, "TLS", obj{"mode": "Passthrough"}
	}
	objects := []Object{
		object(gatewayAPI+"/v1", "Gateway", r.Namespace, r.Name(), obj{"gatewayClassName": "isthmus", "listeners": list(listener)}),
	}
	if home := s.Service(r.Service).Namespace; home != r.Namespace && !r.Route.NoGrant {
		objects = append(objects, object(gatewayAPI+"/v1beta1", "ReferenceGrant", home, r.Name(), obj{
			"from": list(obj{"group": gatewayAPI, "kind": r.Kind, "namespace": r.Namespace}),
			"to":   list(obj{"group": "", "kind": "Service"}, obj{"group": mcs, "kind": "ServiceImport"}),
		}))
	}
	return objects
}
