package migrate

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
	"isthmus.dev/isthmus/rule/envoyfilter"
	"isthmus.dev/isthmus/rule/guard"
	"isthmus.dev/isthmus/rule/istiotrust"
)

// after returns the objects as they will be after the move, without the MeshSettings.
func (p *planner) after() (out []fields) {
	for _, o := range p.objects {
		if p.isIstioGateway(o) {
			out = append(out, labelled(o.fields, revisionLabel, istiotrust.Revision))
		} else if o.kind != "Pod" && o.id() != settingsID {
			out = append(out, o.fields)
		}
	}
	if !p.hasPods() {
		return out
	}
	for _, workloads := range p.workloads {
		for _, w := range workloads {
			out = append(out, w.podsAfter()...)
		}
	}
	return out
}

// hasPods reports whether the analysis gets pods. Without any, it assumes workloads for every Service, which a few templates
// in files would not replace.
func (p *planner) hasPods() bool { return p.input.InCluster || len(p.byKind["Pod"]) > 0 }

// podsAfter keeps the names and addresses of the pods. A workload that has no pod now, such as a CronJob, gets one.
func (w *workload) podsAfter() (out []fields) {
	pods := w.pods
	if len(pods) == 0 && w.moved != nil {
		meta := fields{"name": w.name}
		pods = []*object{{fields: merged(w.template, fields{"apiVersion": "v1", "kind": "Pod", "metadata": meta})}}
	}
	for _, pod := range pods {
		out = append(out, merged(pod.fields, fields{"spec": w.moved["spec"], "metadata": fields{"namespace": w.namespace}}))
	}
	return out
}

// isIstioGateway reports whether an object is a Gateway API Gateway of one of Istio's classes.
func (p *planner) isIstioGateway(o *object) bool {
	class := text(o.fields, "spec.gatewayClassName")
	return o.kind == config.KindAPIGateway &&
		(class == istiotrust.GatewayClass || text(p.find("GatewayClass", "", class), "spec.controllerName") == istiotrust.GatewayController)
}

// analyze adds the findings about the state after the move, and completes the MeshSettings.
func (p *planner) analyze() {
	if field := settings.RouteByHost.Field; p.hasIstio && p.spec[field] == nil {
		p.enable(field, true, mesh.Finding{
			Code: codeDifference, Level: mesh.LevelError, Object: settingsID,
			Message: field + " is not set, so sidecars ignore the Host header and the SNI by which Istio's route",
		})
	}
	objects, before := p.after(), encoded(p.spec)
	findings := p.input.Analyze(objects, p.object(p.trusting()))
	for _, f := range findings {
		if field := settings.LuaNamespaces.Field; f.Code == envoyfilter.CodeLua && p.hasIstio {
			_, namespace := placeOf(f)
			p.enable(field, joined(list(p.spec, field), []any{namespace}), f)
		} else if f.Code == envoyfilter.CodeHeaderCase {
			p.enable("defaultConfig.proxyHeaders.preserveHttp1HeaderCase", true, f)
		}
	}
	if !bytes.Equal(before, encoded(p.spec)) {
		findings = p.input.Analyze(objects, p.object(p.trusting()))
	}
	for _, f := range slices.Concat(p.input.Findings, findings) {
		if p.judge(&f) {
			p.findings = append(p.findings, f)
		}
	}
}

// enable adds a field to the printed MeshSettings. As with the other gaps, only an installation is blocked.
func (p *planner) enable(path string, value any, f mesh.Finding) {
	p.spec = with(p.spec, path, value)
	if f.Fix = applySettings; p.in.Installed {
		p.await(stepSettings, f)
	}
}

// judge corrects the level of a finding of the analysis, and reports whether it concerns the move.
func (p *planner) judge(f *mesh.Finding) bool {
	switch f.Code {
	case guard.CodeMisses, guard.CodeUnmetTLS, guard.CodeLax: // the move can lose a protection, or the traffic
		if p.hasIstio {
			f.Level = mesh.LevelError
		}
	case mesh.CodeListener, mesh.CodeDetached, mesh.CodeNoDestination:
		o := p.byID[f.Object]
		if o != nil && f.Level == mesh.LevelWarning && p.hasIstio && p.servedByIstio(o) {
			f.Level = mesh.LevelError
		}
	case mesh.CodeHTTPOnly, mesh.CodeJWTOnTCP, mesh.CodeUnreachable, mesh.CodeIneffective, mesh.CodeSubsetBypassed, mesh.CodeDeprecated:
		if !isError(*f) { // advice on what Istio treats alike
			f.Level = mesh.LevelInfo
		}
	case mesh.CodeNobodyListens:
		return !p.unserved[f.Object]
	case mesh.CodeNoProvider, mesh.CodeNoSink: // without a meshConfig, the providers are unknown
		return len(p.revisions) > 0 || p.stored != nil
	case mesh.CodeSidecarsMutual: // it breaks clients, which may be in any namespace
		_, namespace := placeOf(*f)
		if n := p.namespaces[namespace]; !p.input.InCluster || p.meshWide(*f) && p.istioPods > 0 || n != nil && n.IstioPods > 0 {
			blocker := *f
			blocker.Code, blocker.Level, blocker.Fix = codeWorkload, mesh.LevelError, "use PERMISSIVE"
			blocker.Message = "with DISABLE, Istio's sidecars reject the mTLS that Isthmus's sidecars send them"
			p.Blockers = append(p.Blockers, blocker)
		}
		f.Level = mesh.LevelInfo
	}
	return true
}

// servedByIstio reports whether a Gateway API object is Istio's, and its status shows no fault. Files have no status.
func (p *planner) servedByIstio(o *object) bool {
	parts := slices.DeleteFunc(slices.Clone(list(o.fields, "status.parents")), func(parent any) bool {
		return !strings.HasPrefix(text(parent, "controllerName"), "istio.io/")
	})
	if p.isIstioGateway(o) {
		parts = append([]any{o.fields["status"]}, list(o.fields, "status.listeners")...)
	}
	return len(parts) > 0 && !slices.ContainsFunc(parts, func(part any) bool {
		return hasCondition(part, "Accepted", "False") || hasCondition(part, "ResolvedRefs", "False")
	})
}

// compareWithIstio applies the list of differences to the objects and the findings.
func (p *planner) compareWithIstio() {
	var objects []DifferenceInput
	for _, o := range p.objects {
		if o.namespace != mesh.SystemNamespace {
			objects = append(objects, DifferenceInput{Kind: o.kind, Namespace: o.namespace, Name: o.name, Fields: o.fields})
		}
	}
	for _, r := range p.revisions {
		objects = append(objects, DifferenceInput{Kind: KindMeshConfig, Namespace: r.Namespace, Name: r.Name, Fields: r.written})
	}
	var more []mesh.Finding
	for _, m := range DetectDifferences(objects, p.findings) {
		level := m.Row.Effect.Level()
		if !slices.Contains(p.DifferenceIDs, m.Row.ID) {
			if p.DifferenceIDs = append(p.DifferenceIDs, m.Row.ID); level == "" {
				p.Differences = append(p.Differences, m.Row.Text)
			}
		}
		switch f := m.Finding; {
		case level == "":
		case f == nil:
			more = append(more, mesh.Finding{Code: codeDifference, Level: level, Object: m.Object, Message: m.Row.Text, Fix: m.Row.Fix})
		case !isError(*f):
			f.Level, f.Message, f.Fix = level, cmp.Or(f.Message, m.Row.Text), cmp.Or(m.Row.Fix, f.Fix)
		}
	}
	p.findings = append(p.findings, more...)
	if len(list(p.spec, settings.LuaNamespaces.Field)) > 0 {
		p.Differences = append(p.Differences, luaWarning)
	}
}

const luaWarning = "Lua runs only for the namespaces in luaNamespaces. A script can read the keys of the proxies that run it, " +
	"so check who may write EnvoyFilters there before you apply the MeshSettings."

func (p *planner) block(code, object, message, fix string) {
	p.findings = append(p.findings, mesh.Finding{Code: code, Level: mesh.LevelError, Object: object, Message: message, Fix: fix})
}

func (p *planner) warn(code, object, message, fix string) {
	p.findings = append(p.findings, mesh.Finding{Code: code, Level: mesh.LevelWarning, Object: object, Message: message, Fix: fix})
}

// placeOf returns the kind and the namespace of a finding's object.
func placeOf(f mesh.Finding) (kind, namespace string) {
	kind, name, _ := strings.Cut(f.Object, " ")
	if namespace, _, named := strings.Cut(name, "/"); named {
		return kind, namespace
	}
	return kind, ""
}

// meshWideKinds apply to all namespaces when they are in the root namespace.
var meshWideKinds = []string{
	config.KindAuthorizationPolicy, config.KindPeerAuthentication, config.KindRequestAuthentication, config.KindDestinationRule,
	config.KindSidecar, config.KindServiceEntry, config.KindTelemetry, config.KindMeshSettings, config.KindEnvoyFilter,
	"WasmPlugin", "ProxyConfig",
}

func (p *planner) meshWide(f mesh.Finding) bool {
	kind, namespace := placeOf(f)
	return namespace == "" || kind == KindMeshConfig ||
		slices.Contains(p.rootNamespaces, namespace) && slices.Contains(meshWideKinds, kind)
}

// assignFindings sorts the findings into warnings, and the blockers of each namespace.
func (p *planner) assignFindings() {
	for _, o := range p.objects {
		_, configures := config.KindNamed(o.kind)
		if configures && o.namespace != "" && o.namespace != mesh.SystemNamespace && (o.kind != config.KindService || !p.input.InCluster) {
			p.namespace(o.namespace)
		}
	}
	usualFix := map[string]string{}
	for _, code := range mesh.Codes() {
		usualFix[code.ID] = code.Do
	}
	for _, f := range p.findings {
		f.Fix = cmp.Or(f.Fix, usualFix[f.Code])
		switch _, namespace := placeOf(f); {
		case f.Level == mesh.LevelWarning && f.Code != mesh.CodeSkipped:
			p.Warnings = append(p.Warnings, f)
		case !isError(f):
		case p.meshWide(f), f.Reason == istio.Truncated: // those may be in any namespace
			p.Blockers = append(p.Blockers, f)
		default:
			p.namespace(namespace).Blockers = append(p.namespace(namespace).Blockers, f)
			sidecars, gateways := p.usedElsewhere(p.byID[f.Object])
			if sidecars {
				p.blocksSidecars = cmp.Or(p.blocksSidecars, f.Object)
			}
			if gateways {
				p.blocksGateways = cmp.Or(p.blocksGateways, f.Object)
			}
		}
	}
}

// usedElsewhere reports whether the proxies of other namespaces apply an object, which may be nil.
func (p *planner) usedElsewhere(o *object) (sidecars, gateways bool) {
	if o == nil || string(encoded(at(o.fields, "spec.exportTo"))) == `["."]` {
		return false, false
	}
	switch o.kind {
	case config.KindGateway, "Ingress", "Issuer":
		return false, true
	case config.KindServiceEntry, config.KindService:
		return true, true
	case config.KindDestinationRule:
		all := at(o.fields, "spec.workloadSelector") == nil
		return all, all
	case config.KindVirtualService:
		bound := list(o.fields, "spec.gateways")
		sidecars = len(bound) == 0 && at(o.fields, "spec.hosts") != nil || slices.Contains(bound, any("mesh"))
		return sidecars, !sidecars || len(bound) > 1
	}
	for _, parent := range list(o.fields, "spec.parentRefs") {
		service := strings.HasPrefix(text(parent, "kind"), config.KindService)
		sidecars, gateways = sidecars || service, gateways || !service
	}
	return sidecars, gateways
}
