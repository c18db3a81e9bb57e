package migrate

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/internal/yamlstream"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// fields is a decoded JSON object. Functions return changed copies, and never change their arguments.
type fields = map[string]any

const (
	defaultDomain = "cluster.local"
	aksNamespace  = "aks-istio-system"
	providersKey  = "extensionProviders"
	aliasesKey    = "trustDomainAliases"
)

// revision is one meshConfig, with its conversion.
type revision struct {
	istio.Source
	written  fields // the meshConfig
	operator fields // the spec of an IstioOperator
	values   fields // the Helm values, with the meshConfig; only a plan reads them
	// spec is the valid MeshSettings spec that matches written, and compiled is what it means.
	spec     fields
	compiled *rule.Mesh
	dropped  []mesh.Finding
}

func (r *revision) domain() string { return cmp.Or(text(r.written, "trustDomain"), defaultDomain) }

func (r *revision) finding(code, path, message, fix string) mesh.Finding {
	return findingAt(r.Source, code, path, message, fix)
}

func findingAt(s istio.Source, code, path, message, fix string) mesh.Finding {
	return mesh.Finding{Code: code, Level: mesh.LevelError, Object: s.ID(), File: s.File, Line: s.Line, Path: path, Message: message, Fix: fix}
}

// revisionsOf parses and converts the meshConfigs. Each that cannot be read becomes a finding.
func revisionsOf(c istio.Configuration) (all []*revision, unreadable []mesh.Finding) {
	byID := map[string]*revision{}
	for _, s := range c.MeshConfigs {
		r := &revision{Source: s}
		if s.Err != nil {
			unreadable = append(unreadable, r.finding(codeUnreadable, "", "cannot read Istio's meshConfig: "+s.Err.Error(),
				"correct the object, or run the command as a user who may read it"))
		} else if err := r.parse(); err != nil {
			unreadable = append(unreadable, r.finding(codeUnreadable, "", "Istio's meshConfig does not parse: "+err.Error(),
				"correct it; until then, its settings cannot be compared with MeshSettings"))
		} else if r.hasControlPlane() {
			all, byID[r.ID()] = append(all, r), r
		}
	}
	// AKS keeps the user's settings in a second ConfigMap, over which the revision's own takes precedence.
	all = slices.DeleteFunc(all, func(r *revision) bool {
		name, shared := strings.CutPrefix(r.Name, istio.SharedPrefix)
		own := byID["ConfigMap "+r.Namespace+"/istio-"+name]
		if shared && own != nil {
			own.written = merged(r.written, own.written)
		}
		return shared && own != nil
	})
	slices.SortStableFunc(all, func(a, b *revision) int { return cmp.Compare(a.ID(), b.ID()) })
	for _, r := range all {
		r.convert(c.TrustDomain)
	}
	return all, unreadable
}

// hasControlPlane is false for an IstioOperator that installs only other components, such as gateways. Its meshConfig has no effect.
func (r *revision) hasControlPlane() bool {
	if enabled, set := at(r.operator, "components.pilot.enabled").(bool); set {
		return enabled
	}
	return text(r.operator, "profile") != "empty"
}

// maxDepth limits the nesting of a meshConfig, because the conversion compiles an invalid value once for each level.
const maxDepth = 16

func (r *revision) parse() error {
	var whole any
	if err := yamlstream.Unmarshal([]byte(r.Text), &whole); err != nil {
		return errors.New(strings.TrimPrefix(err.Error(), "error converting YAML to JSON: "))
	}
	parts, root := []any{whole}, ""
	if r.Kind == "IstioOperator" {
		r.operator, _ = whole.(fields)
		parts = []any{at(whole, "values.meshConfig"), at(whole, "meshConfig")}
		root = cmp.Or(text(whole, "values.global.istioNamespace"), text(whole, "namespace"))
	} else if r.Namespace == aksNamespace {
		root = aksNamespace
	}
	for _, part := range parts {
		object, ok := part.(fields)
		if !ok && part != nil {
			return errors.New("it is not a mapping of field names to values")
		}
		if depth(object) > maxDepth {
			return fmt.Errorf("it is nested more than %d levels deep", maxDepth)
		}
		r.written = merged(r.written, camelCased(object))
	}
	if text(r.written, "rootNamespace") == "" && root != "" {
		r.written["rootNamespace"] = root
	}
	if _, ok := r.written["trustDomain"].(string); !ok && r.written["trustDomain"] != nil {
		return errors.New("trustDomain is not a string")
	}
	if _, ok := r.written[aliasesKey].([]any); !ok && r.written[aliasesKey] != nil {
		return errors.New(aliasesKey + " is not a list")
	}
	return nil
}

var snakeCase = regexp.MustCompile(`[a-z0-9]_[a-z]`)

// camelCased renames the top-level fields that have their protobuf spelling, which Istio accepts too.
func camelCased(object fields) fields {
	out := fields{}
	for name, value := range object {
		out[snakeCase.ReplaceAllStringFunc(name, func(s string) string { return s[:1] + strings.ToUpper(s[2:]) })] = value
	}
	return out
}

// convert keeps as much of the meshConfig as is valid in MeshSettings. ownDomain is the Isthmus trust domain, if it is known.
func (r *revision) convert(ownDomain string) {
	wanted := maps.Clone(r.written)
	delete(wanted, "trustDomain")
	delete(wanted, "caCertificates") // further roots only widen trust, and a migration may add ours
	if text(wanted, "rootNamespace") == mesh.IstioNamespace {
		delete(wanted, "rootNamespace") // the default, which also has isthmus-system
	}
	aliases := joined(list(wanted, aliasesKey), []any{r.domain()})
	// Istio needs the members' trust domains as aliases. In MeshSettings they would make other clusters' workloads local.
	_, federation, _ := strings.Cut(ownDomain, ".")
	wanted[aliasesKey] = slices.DeleteFunc(aliases, func(a any) bool {
		_, parent, _ := strings.Cut(fmt.Sprint(a), ".")
		return a == defaultDomain || federation != "" && parent == federation
	})
	r.spec = fields{}
	wanted = withEffect(wanted, "")
	// Providers come first, because other fields refer to them.
	if providers := wanted[providersKey]; providers != nil {
		r.keep(providersKey, providers)
		delete(wanted, providersKey)
	}
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		r.keep(name, wanted[name])
	}
	r.compiled, _ = compile(r.spec)
	r.warnOfIgnoredValues()
	if federation == "" {
		r.warnOfAliases()
	}
}

// warnOfAliases records the aliases that have the form of a member's trust domain, CLUSTER.FEDERATION.
func (r *revision) warnOfAliases() {
	aliases := slices.DeleteFunc(slices.Clone(r.compiled.Aliases), func(a string) bool { return a == r.domain() || strings.Count(a, ".") < 2 })
	if len(aliases) > 0 {
		f := r.finding(codeTrust, aliasesKey, "in MeshSettings, workloads of these aliases count as this cluster's: "+strings.Join(aliases, ", "),
			"remove the trust domains of Isthmus clusters from "+aliasesKey+" in MeshSettings; only Istio needs them")
		f.Level = mesh.LevelWarning
		r.dropped = append(r.dropped, f)
	}
}

// withEffect omits the fields that are empty, or that MeshSettings would skip.
func withEffect(object fields, prefix string) fields {
	out := fields{}
	for name, value := range object {
		row, listed := istio.MeshConfigFieldOf(prefix + name)
		verdict := row.For(fmt.Sprint(value))
		if listed && (verdict == istio.AlreadySo || verdict == istio.NoMeaning) || value == nil {
			continue
		}
		if inner, ok := value.(fields); ok && !(listed && (row.Protects || verdict == istio.Unsupported)) {
			if value = withEffect(inner, prefix+name+"."); len(value.(fields)) == 0 && name != "zipkin" { // an empty one selects B3
				continue
			}
		}
		if items, ok := value.([]any); !ok || len(items) > 0 {
			out[name] = value
		}
	}
	return out
}

// maxDropped limits the work for a meshConfig that is mostly invalid.
const maxDropped = 100

// keep adds a value to the spec: all of it, or else its valid fields or list items. It records what it drops.
func (r *revision) keep(path string, value any) {
	try := func(value any) *mesh.Finding {
		next := with(r.spec, path, value)
		_, problem := compile(next)
		if problem == nil {
			r.spec = next
		}
		return problem
	}
	if len(r.dropped) == maxDropped {
		r.dropped = append(r.dropped, r.finding(codeUnreadable, path, "too many fields of Istio's meshConfig are invalid", "correct it"))
	}
	if len(r.dropped) > maxDropped {
		return
	}
	problem := try(value)
	if problem == nil {
		return
	}
	if object, _ := value.(fields); len(object) > 0 {
		for _, name := range slices.Sorted(maps.Keys(object)) {
			r.keep(path+"."+name, object[name])
		}
	} else if items, _ := value.([]any); len(items) > 0 && len(items) <= maxDropped {
		for i, item := range items {
			if problem := try(append(slices.Clone(list(r.spec, path)), item)); problem != nil {
				r.drop(fmt.Sprintf("%s[%d]", path, i), protects(path) || isAuthorizer(item), problem)
			}
		}
	} else {
		open := value == "NONE" || value == "ALLOW_ANY_DYNAMIC_DNS" // these values protect nothing
		r.drop(path, protects(path) && !open || path == providersKey, problem)
	}
}

func (r *revision) drop(path string, protective bool, problem *mesh.Finding) {
	f := r.finding(codeProtection, path, "MeshSettings cannot express this protection: "+problem.Message,
		cmp.Or(problem.Fix, "correct it")+"; then change Istio's meshConfig accordingly")
	if !protective {
		f.Code, f.Level, f.Message, f.Fix = problem.Code, mesh.LevelWarning, "not carried over to MeshSettings: "+problem.Message, problem.Fix
	}
	r.dropped = append(r.dropped, f)
}

// protects reports whether losing the field at a path can let traffic through that Istio denies.
func protects(path string) bool {
	row, _ := istio.MeshConfigFieldOf(path)
	return row.Protects || path == "defaultVirtualServiceExportTo" || path == "defaultDestinationRuleExportTo"
}

func isAuthorizer(provider any) bool {
	object, _ := provider.(fields)
	object = camelCased(object)
	return object["envoyExtAuthzHttp"] != nil || object["envoyExtAuthzGrpc"] != nil
}

// settingsObject wraps a spec in a MeshSettings.
func settingsObject(spec fields) fields {
	kind, _ := config.KindNamed(config.KindMeshSettings)
	return fields{
		"apiVersion": kind.APIVersion(), "kind": kind.Name, "spec": spec,
		"metadata": fields{"name": config.MeshSettingsName, "namespace": mesh.SystemNamespace},
	}
}

// compile returns what a MeshSettings spec means, never nil, and its first error. Of an invalid spec, the valid fields apply.
func compile(spec fields) (*rule.Mesh, *mesh.Finding) {
	encoded, _ := json.Marshal(settingsObject(spec)) // decoded JSON always encodes
	value, findings := config.Compile(config.Object{
		Kind: config.KindMeshSettings, Namespace: mesh.SystemNamespace, Name: config.MeshSettingsName, JSON: encoded,
	})
	out := &rule.Mesh{}
	if object, _ := value.(*rule.Object); object != nil && object.Mesh != nil {
		out = object.Mesh
	}
	if i := slices.IndexFunc(findings, isError); i >= 0 {
		return out, &findings[i]
	}
	return out, nil
}

func isError(f mesh.Finding) bool { return f.Level == mesh.LevelError }
