package world

import (
	"cmp"
	"fmt"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// Reasons of a policy's conditions.
const (
	TLSConflicted     = "Conflicted"
	TLSTargetNotFound = "TargetNotFound"
	NoValidCA         = "NoValidCACertificate"
	InvalidCARef      = "InvalidCACertificateRef"
	InvalidCAKind     = "InvalidKind"
)

func isConfigMap(ref rule.Reference) bool { return ref.Group == "" && ref.Kind == "ConfigMap" }

// CAConfigMaps returns the ConfigMaps that policies name, as the control plane's reader of Secrets knows them.
func CAConfigMaps(s *Snapshot) (names []string) {
	for _, p := range s.GatewayAPI.BackendTLS.All() {
		for _, ref := range p.CARefs {
			if isConfigMap(ref) {
				names = append(names, mesh.ConfigMapSecret(ref.Namespace, ref.Name))
			}
		}
	}
	return names
}

// bundle is what a policy's references resolve to.
type bundle struct {
	// pem has the CAs of the valid references, and problem is about the first invalid one.
	pem     []byte
	problem rule.Problem
	reading bool
}

func resolveCAs(s *Snapshot, p *rule.BackendTLS) (out bundle) {
	for i, ref := range p.CARefs {
		problem := rule.Problem{Origin: p.Origin, Reason: InvalidCARef}
		name := ref.Namespace + "/" + ref.Name
		problem.Path = fmt.Sprintf("spec.validation.caCertificateRefs[%d]", i)
		state := s.SecretsOf(mesh.ControlPlaneReader()).At(mesh.ConfigMapSecret(ref.Namespace, ref.Name))
		if !s.OnKubernetes() {
			state = s.ListenerSecret(name)
		}
		switch {
		case !isConfigMap(ref):
			problem.Reason, problem.Message = InvalidCAKind, fmt.Sprintf("kind %.64q of group %.64q is not a ConfigMap", ref.Kind, ref.Group)
		case state == nil:
			out.reading = true
			continue
		case state.Credential != nil && len(state.Credential.CA) > 0:
			out.pem = append(out.pem, state.Credential.CA...)
			continue
		case !s.OnKubernetes():
			problem.Message = "no secret " + name + " with CAs is stored"
		case state.Problem == mesh.SecretMissing:
			problem.Message = "ConfigMap " + name + " does not exist"
		case state.Problem == mesh.SecretForbidden:
			problem.Message = "ConfigMap " + name + " cannot be read: the control plane lacks RBAC permission to list and watch it"
		default:
			problem.Message = fmt.Sprintf("ConfigMap %s is %s: %s", name, state.Problem, state.Detail)
		}
		out.problem = cmp.Or(out.problem, problem)
	}
	return out
}
