package migrate

import (
	"encoding/json"
	"slices"
	"strings"

	"isthmus.dev/isthmus/config"
)

// Resources are what a plan reads of a cluster in addition to what a control plane watches, as PLURAL.VERSION.GROUP.
var Resources = []string{
	"deployments.v1.apps", "statefulsets.v1.apps", "daemonsets.v1.apps", "cronjobs.v1.batch", "limitranges.v1.", "resourcequotas.v1.",
	"networkpolicies.v1.networking.k8s.io", "ingresses.v1.networking.k8s.io", "ingressclasses.v1.networking.k8s.io",
	"issuers.v1.cert-manager.io", "clusterissuers.v1.cert-manager.io",
	"mutatingwebhookconfigurations.v1.admissionregistration.k8s.io", "validatingwebhookconfigurations.v1.admissionregistration.k8s.io",
	"podmonitors.v1.monitoring.coreos.com", "servicemonitors.v1.monitoring.coreos.com",
	"servers.v1beta1.policy.linkerd.io", "authorizationpolicies.v1alpha1.policy.linkerd.io",
}

// object is one object of the input.
type object struct {
	// kind has the suffix .GROUP if another group has a better-known kind of that name, as in findings.
	kind, group, namespace, name string
	fields                       fields
}

func objectOf(f fields) *object {
	o := &object{kind: text(f, "kind"), namespace: text(f, "metadata.namespace"), name: text(f, "metadata.name"), fields: f}
	if group, _, ok := strings.Cut(text(f, "apiVersion"), "/"); ok {
		o.group = group
	}
	k, known := config.KindNamed(o.kind)
	foreign := strings.Contains(o.group, ".") && o.group != "networking.k8s.io"
	if known && k.Group != o.group || foreign && (templatePaths[o.kind] != "" || o.kind == "NetworkPolicy" || o.kind == "Ingress") {
		o.kind += "." + o.group
	}
	return o
}

func (o *object) id() string { return o.kind + " " + o.namespace + "/" + o.name }

// ref names the object for kubectl.
func (o *object) ref() string { return strings.ToLower(o.kind) + "/" + o.name }

// index sorts the input's objects by kind and by name.
func (p *planner) index() {
	for _, f := range p.input.Objects {
		o := objectOf(f)
		if slices.Contains([]string{config.KindNamespace, "GatewayClass", "IngressClass", "ClusterIssuer"}, o.kind) {
			o.namespace = ""
		} else if o.namespace == "" {
			o.namespace = p.input.DefaultNamespace
		}
		p.objects, p.byKind[o.kind], p.byID[o.id()] = append(p.objects, o), append(p.byKind[o.kind], o), o
	}
}

// find returns the fields of an object, or nil.
func (p *planner) find(kind, namespace, name string) fields {
	if o := p.byID[kind+" "+namespace+"/"+name]; o != nil {
		return o.fields
	}
	return nil
}

type labels = map[string]string

// stringsAt returns a copy of the map at a path; never nil.
func stringsAt(value any, path string) labels {
	all, _ := at(value, path).(fields)
	out := make(labels, len(all))
	for key, v := range all {
		out[key], _ = v.(string)
	}
	return out
}

func labelsOf(f fields) labels { return stringsAt(f, "metadata.labels") }

func labelled(f fields, key, value string) fields {
	return merged(f, with(nil, "metadata.labels", fields{key: value}))
}

// selects evaluates a Kubernetes label selector.
func selects(selector any, have labels) bool {
	for key, value := range stringsAt(selector, "matchLabels") {
		if got, set := have[key]; !set || got != value {
			return false
		}
	}
	return !slices.ContainsFunc(list(selector, "matchExpressions"), func(e any) bool {
		value, found := have[text(e, "key")]
		operator := text(e, "operator")
		if operator == "In" || operator == "NotIn" {
			found = found && slices.Contains(list(e, "values"), any(value))
		}
		return found != (operator == "In" || operator == "Exists")
	})
}

func encoded(value any) []byte {
	out, _ := json.Marshal(value) // decoded JSON always encodes
	return out
}
