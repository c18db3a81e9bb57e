package build

import (
	"slices"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

// CredentialsOf finds the credentials that a workload may use: those of its own namespace, and those of Gateway API listeners.
// A listener is linked only if it may use its Secrets, and no other object can name one with a namespace.
func CredentialsOf(s *world.Snapshot, w *mesh.Workload) func(name string) *mesh.Credential {
	own := ownCredentials(s, w)
	return func(name string) *mesh.Credential {
		if mesh.IsListenerSecret(name) {
			return s.ListenerSecret(name).ListenerCredential()
		}
		return own(name)
	}
}

func ownCredentials(s *world.Snapshot, w *mesh.Workload) func(name string) *mesh.Credential {
	if !w.ReadsSecrets() {
		return Shows(s, w.Name.Namespace)
	}
	states := s.SecretsOf(w.SecretReader)
	return func(name string) *mesh.Credential {
		out := mesh.Credential{OnlyCAs: true}
		if own := states.At(name); own != nil && own.Credential != nil {
			out = *own.Credential
		}
		switch separate := states.At(name + mesh.CASecretSuffix); {
		case separate != nil && separate.Credential != nil:
			out.CA, out.CRL = separate.Credential.CA, separate.Credential.CRL
		case hidesCAs(separate):
			out.CA, out.CRL = nil, nil
		}
		if out.OnlyCAs && len(out.CA) == 0 {
			return nil
		}
		out.Name = mesh.CredentialName{Namespace: w.Name.Namespace, Name: name}
		return &out
	}
}

// hidesCAs reports whether a NAME-cacert Secret may exist but cannot be used. Other CAs must not take its place then.
func hidesCAs(separate *mesh.SecretState) bool {
	return separate != nil && separate.Credential == nil && separate.Problem != mesh.SecretMissing
}

// ClientCredentialsOf is [CredentialsOf] for DestinationRules, where a credential without CAs would mean the system's CAs.
func ClientCredentialsOf(s *world.Snapshot, w *mesh.Workload) func(name string) *mesh.Credential {
	find, states := CredentialsOf(s, w), s.SecretsOf(w.SecretReader)
	return func(name string) *mesh.Credential {
		if hidesCAs(states.At(name + mesh.CASecretSuffix)) {
			return nil
		}
		return find(name)
	}
}

// awaitsSecrets reports whether a gateway needs a Kubernetes Secret that its reader has not tried to read yet.
func awaitsSecrets(s *world.Snapshot, w *mesh.Workload) bool {
	states := s.SecretsOf(w.SecretReader)
	return slices.ContainsFunc(s.SecretNames(w), func(name string) bool { return states.At(name) == nil }) ||
		slices.ContainsFunc(s.ListenerSecrets(w), func(name string) bool { return s.ListenerSecret(name) == nil })
}

// Incomplete reports whether the state that [Plan.For] returned with o must not be sent yet. It lacks the servers whose Secrets
// are still being read: a running gateway would close them, and a new one would become ready without them.
func (o Own) Incomplete() bool {
	return o.ingress != nil && (o.ingress.awaitsSecrets || o.ingress.originated.reading)
}
