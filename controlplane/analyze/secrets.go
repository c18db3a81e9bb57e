package analyze

import (
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/controlplane/translate/build"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

// onKubernetes reports whether credentialName names Kubernetes Secrets.
func (z *Analyzer) onKubernetes() bool { return z.snapshot.OnKubernetes() }

// secretUse is what a credentialName needs of a Secret.
type secretUse struct {
	name        string
	keyPair, ca bool
	// separateCA is set if NAME-cacert is consulted.
	separateCA bool
}

// serverSecrets reports the problems of a server's Kubernetes Secrets at the gateways that serve it.
func (a *analysis) serverSecrets(s *rule.Server, gateways []*mesh.Workload) {
	var uses []secretUse
	for _, name := range s.TLS.Credentials {
		uses = append(uses, secretUse{name: name, keyPair: true})
	}
	if s.TLS.CA != "" {
		uses = append(uses, secretUse{name: s.TLS.CA, ca: true, separateCA: true})
	}
	place, before := at(s.Origin, s.Path+".tls.credentialName"), len(a.out)
	for _, w := range gateways {
		if a.usable(mesh.CodeNoCredential, place, w, uses, "the server accepts no connections") {
			a.coversHosts(s, build.CredentialsOf(a.snapshot, w))
		}
	}
	a.dropRepeats(before)
}

// clientSecrets reports the problems of the Kubernetes Secrets that a DestinationRule names.
func (a *analysis) clientSecrets(p *rule.Policy) {
	all := p.All()
	for i := range p.Subsets {
		all = append(all, p.Subsets[i].All()...)
	}
	var uses []secretUse
	for _, s := range all {
		if s.TLS != nil && s.TLS.Credential != "" {
			uses = append(uses, secretUse{name: s.TLS.Credential, keyPair: s.TLS.Mode == rule.MutualTLS, separateCA: true})
		}
	}
	if len(uses) == 0 {
		return
	}
	place, before := at(p.Origin, "spec.trafficPolicy.tls.credentialName"), len(a.out)
	for _, w := range a.credentialUsers(p) {
		if w.ReadsSecrets() {
			a.usable(mesh.CodeNothingToShow, place, w, uses, "the gateway cannot reach "+string(p.Host))
			continue
		}
		if w.Entry {
			a.warn(mesh.CodeNothingToShow, place, "name certificate files in the DestinationRule, or originate TLS at an egress gateway",
				"sidecars on machines do not read Kubernetes Secrets: the selected workloads cannot reach %s", p.Host)
			continue
		}
		a.add(mesh.LevelInfo, mesh.CodeNothingToShow, place, "bind it to a Role that allows list and watch on those Secrets; the sidecar logs what it cannot read",
			"sidecars reach %s only if service account %s may read Secret %s, and the same with the suffix %s",
			p.Host, w.ServiceAccount, strings.Join(p.Credentials(), ", "), mesh.CASecretSuffix)
	}
	a.dropRepeats(before)
}

// dropRepeats removes the findings from an index on that repeat an earlier one, as those about replicas do.
func (a *analysis) dropRepeats(from int) {
	seen := map[string]bool{}
	a.out = append(a.out[:from], slices.DeleteFunc(a.out[from:], func(f mesh.Finding) bool {
		repeated := seen[f.Message]
		seen[f.Message] = true
		return repeated
	})...)
}

// usable reports whether a gateway has all that the uses need, and adds a finding for each Secret with a problem.
// failure is the effect of a Secret that has never been valid.
func (a *analysis) usable(code string, place rule.Origin, w *mesh.Workload, uses []secretUse, failure string) bool {
	states := a.snapshot.SecretsOf(w.SecretReader)
	for _, use := range uses {
		name, state := use.name, states.At(use.name)
		if use.separateCA {
			separate := states.At(name + mesh.CASecretSuffix)
			if separate == nil {
				return false // it is being read
			}
			// NAME-cacert matters if it exists or may exist. NAME then matters only for its key pair.
			if separate.Credential != nil || separate.Problem != mesh.SecretMissing {
				if use.keyPair && !a.usable(code, place, w, []secretUse{{name: name, keyPair: true}}, failure) {
					return false
				}
				name, state, use = name+mesh.CASecretSuffix, separate, secretUse{ca: true}
			}
		}
		if state == nil {
			return false
		}
		secret, c := mesh.CredentialName{Namespace: w.Name.Namespace, Name: name}, state.Credential
		why, fix := explainSecret(secret, state, w)
		switch {
		case c == nil:
			a.warn(code, place, fix, "%s: %s", why, failure)
		case use.keyPair && c.OnlyCAs:
			a.warn(code, place, "add tls.crt and tls.key to the Secret", "Secret %s has no certificate and key: %s", secret, failure)
		case use.ca && len(c.CA) == 0:
			a.warn(code, place, "add the CA certificates to the Secret as ca.crt", "Secret %s has no CA to verify peers: %s", secret, failure)
		default:
			if state.Problem != "" {
				a.warn(code, place, fix, "%s: the gateway uses its last valid content, which a restart can discard", why)
			}
			continue
		}
		return false
	}
	return true
}

// explainSecret returns a Secret's problem in words, and its fix.
func explainSecret(secret mesh.CredentialName, state *mesh.SecretState, gateway *mesh.Workload) (why, fix string) {
	switch state.Problem {
	case mesh.SecretMissing:
		return fmt.Sprintf("Secret %s does not exist", secret),
			fmt.Sprintf("create it in the namespace of the gateway's pods: kubectl -n %s create secret tls %s --cert FILE --key FILE", secret.Namespace, secret.Name)
	case mesh.SecretForbidden:
		account := gateway.ServiceAccount
		if gateway.SecretReader == mesh.ControlPlaneReader() {
			account = "isthmus-controlplane"
		}
		return fmt.Sprintf("service account %s is not allowed to read Secret %s", account, secret),
			fmt.Sprintf("bind it to a Role in namespace %s that allows list and watch on that Secret", secret.Namespace)
	case mesh.SecretInvalid:
		return fmt.Sprintf("Secret %s is invalid (%s)", secret, state.Detail),
			"store a PEM certificate chain in tls.crt, its unencrypted RSA or ECDSA key in tls.key, and any CA certificates in ca.crt"
	}
	return fmt.Sprintf("Secret %s cannot be read (%s)", secret, state.Detail), "allow the gateway's pods to reach the Kubernetes API server with their service account token"
}

// coversHosts reports the hosts of a server that none of its certificates is valid for.
func (a *analysis) coversHosts(s *rule.Server, find func(name string) *mesh.Credential) {
	for _, scope := range s.Hosts {
		var names []string
		if scope.Host == "*" || slices.ContainsFunc(s.TLS.Credentials, func(name string) bool {
			names = append(names, find(name).Hosts...)
			return find(name).For(scope.Host)
		}) {
			continue
		}
		place, fix := at(s.Origin, s.Path+".tls.credentialName"), "use a certificate for "+string(scope.Host)
		if len(names) == 0 {
			a.warn(mesh.CodeOtherHost, place, fix, "the certificate has no subject alternative name: most clients will reject it for %s", scope.Host)
		} else {
			a.warn(mesh.CodeOtherHost, place, fix, "the certificate is for %s, not for %s: clients will reject it", strings.Join(names, ", "), scope.Host)
		}
	}
}
