package config

import (
	"net/netip"
	"strings"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// KindBackendTLSPolicy is the Gateway API's policy for TLS from gateways to backends.
const KindBackendTLSPolicy = "BackendTLSPolicy"

// The Gateway API's limits for a BackendTLSPolicy.
const (
	maxPolicyTargets = 16
	maxCARefs        = 8
	maxBackendSANs   = 5
)

const (
	backendTLSTest       = "translate TestBackendTLSPolicy"
	backendTLSStatusTest = "controlplane/world TestStatusAndSettings"
)

var backendTLSPolicyFields = fieldTable(beneath([]string{"spec.targetRefs"}, []field{
	{path: "group", test: backendTLSStatusTest},
	{path: "kind", note: "`Service`. A target of another kind is ignored, with a warning.", test: backendTLSStatusTest},
	{path: "name", test: backendTLSStatusTest},
	{path: "sectionName", standard: "all ports", test: backendTLSStatusTest,
		note: "The name of a Service port. For that port, the policy takes precedence over one for the whole Service."},
}), beneath([]string{"spec.validation"}, []field{
	{path: "hostname", note: "The SNI. Without `subjectAltNames`, the backend's certificate must be valid for it.", test: backendTLSTest},
	{path: "subjectAltNames.type", note: "`Hostname` or `URI`. The backend's certificate must contain one entry.", test: backendTLSTest},
	{path: "subjectAltNames.hostname", test: backendTLSTest},
	{path: "subjectAltNames.uri", test: backendTLSTest},
	{path: "caCertificateRefs.group", test: backendTLSStatusTest},
	{path: "caCertificateRefs.kind", note: "`ConfigMap`, with PEM certificates in the key `ca.crt`.", test: backendTLSStatusTest},
	{path: "caCertificateRefs.name", test: backendTLSTest,
		note: "On plain machines, the name of a secret that `isthmus secret create tls` has stored with `--ca`."},
	{path: "wellKnownCACertificates", note: "`System`: the CAs of the gateway's image or machine.", test: backendTLSStatusTest},
}), []field{
	{path: "spec.options", note: "Ignored, with a warning.", test: "config TestBackendTLSPolicyFindings"},
})

func lowerBackendTLSPolicy(m *maker, in *gatewayv1.BackendTLSPolicy) *rule.Object {
	out, refs := &rule.BackendTLS{Origin: m.origin(), Since: m.item.Created}, step{"spec", "targetRefs"}
	if len(in.Spec.TargetRefs) == 0 {
		m.invalid(refs, "the policy has no target")("add a Service to targetRefs")
	}
	m.within(len(in.Spec.TargetRefs), maxPolicyTargets, refs)
	for i, ref := range in.Spec.TargetRefs {
		target := rule.Parent{Origin: m.origin(refs.at(i)...), Section: string(valueOr(ref.SectionName, ""))}
		target.Host = mesh.ServiceName{Namespace: m.item.Namespace, Name: string(ref.Name)}.LocalHost()
		switch {
		case ref.Kind == "":
			m.invalid(refs.at(i, "kind"), "the target has no kind")("set kind: Service")
		case groupOf(ref.Group) != "" || ref.Kind != KindService:
			m.warning(mesh.CodeNoEffect, refs.at(i), "the target is ignored: kind %.64q of group %.64q is not supported", ref.Kind, ref.Group)(
				`set group: "" and kind: Service, unless the policy is for another controller`)
		case !mesh.IsLabel(string(ref.Name)):
			m.invalid(refs.at(i, "name"), "%q is not a valid name for a Service", ref.Name)("name a Service of the policy's namespace")
		default:
			out.Targets = append(out.Targets, target)
		}
	}
	if len(in.Spec.Options) > 0 {
		m.warning(mesh.CodeNoEffect, step{"spec", "options"}, "options are ignored")("remove them, unless another controller uses them")
	}
	validation := step{"spec", "validation"}
	out.TLS, out.CARefs = m.backendNames(&in.Spec.Validation, validation), m.backendCAs(&in.Spec.Validation, validation)
	return &rule.Object{BackendTLS: out}
}

// backendNames compiles the SNI, and the names that a backend's certificate may have.
func (m *maker) backendNames(v *gatewayv1.BackendTLSPolicyValidation, at step) *rule.ClientTLS {
	out := &rule.ClientTLS{Origin: m.origin(at...), Mode: rule.SimpleTLS, SNI: string(v.Hostname)}
	if _, err := netip.ParseAddr(out.SNI); err == nil || !mesh.IsSubdomain(out.SNI) {
		m.invalid(at.at("hostname"), "%q is not a valid SNI name", out.SNI)("set hostname to a lower-case DNS name without a wildcard")
	}
	m.within(len(v.SubjectAltNames), maxBackendSANs, at.at("subjectAltNames"))
	for i, san := range v.SubjectAltNames {
		entry, name := at.at("subjectAltNames", i), string(san.Hostname)
		switch san.Type {
		case gatewayv1.HostnameSubjectAltNameType:
			m.outside(name, entry.at("hostname")...)
		case gatewayv1.URISubjectAltNameType:
			name = string(san.URI)
			if scheme, rest, _ := strings.Cut(name, "://"); scheme == "" || rest == "" || !printable(name) || len(name) > mesh.MaxObjectName {
				m.invalid(entry.at("uri"), "%q is not a valid URI", name)("set an absolute URI, such as spiffe://example.com/web")
			}
		default:
			m.invalid(entry.at("type"), "unknown type %q", san.Type)("set type to Hostname or URI")
		}
		out.Names = append(out.Names, name)
	}
	return out
}

// backendCAs compiles the references to CAs. One of an unknown kind is valid here, because the API reports it in ResolvedRefs.
func (m *maker) backendCAs(v *gatewayv1.BackendTLSPolicyValidation, at step) (out []rule.Reference) {
	switch known := valueOr(v.WellKnownCACertificates, ""); {
	case (known == "") == (len(v.CACertificateRefs) == 0):
		m.invalid(at, "exactly one of caCertificateRefs and wellKnownCACertificates must be set")(
			"name a ConfigMap in caCertificateRefs, or set wellKnownCACertificates: System")
	case known != "" && known != gatewayv1.WellKnownCACertificatesSystem:
		m.invalid(at.at("wellKnownCACertificates"), "unknown set of CAs %q", known)("use System, or caCertificateRefs")
	}
	m.within(len(v.CACertificateRefs), maxCARefs, at.at("caCertificateRefs"))
	for i, ref := range v.CACertificateRefs {
		if !mesh.IsObjectName(string(ref.Name)) {
			m.invalid(at.at("caCertificateRefs", i, "name"), "%q is not a valid name", ref.Name)("name a ConfigMap of the policy's namespace")
		}
		out = append(out, rule.Reference{Group: groupOf(ref.Group), Kind: string(ref.Kind), Namespace: m.item.Namespace, Name: string(ref.Name)})
	}
	return out
}

// backendTLSPolicy keeps the targets of an invalid policy, so that gateways do not send them plaintext. It may return nil.
func (s *salvage) backendTLSPolicy() *rule.Object {
	out := &rule.BackendTLS{Origin: rule.Origin{Object: s.ID(), Path: "spec", File: s.File}, Since: s.Created}
	refs, _ := lookup(s.spec, "targetRefs").([]any)
	for _, ref := range refs {
		name, _ := lookup(ref, "name").(string)
		section, _ := lookup(ref, "sectionName").(string)
		if kind, _ := lookup(ref, "kind").(string); mesh.IsLabel(name) && (kind == KindService || kind == "") {
			host := mesh.ServiceName{Namespace: s.Namespace, Name: name}.LocalHost()
			out.Targets = append(out.Targets, rule.Parent{Origin: out.Origin, Host: host, Section: section})
		}
	}
	if len(out.Targets) == 0 {
		return nil
	}
	return &rule.Object{Name: s.ID(), BackendTLS: out}
}
