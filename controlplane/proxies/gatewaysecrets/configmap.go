package gatewaysecrets

import (
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/credential"
	"isthmus.dev/isthmus/trust/secretwatch"
)

// caKey is the only key of a ConfigMap that is used.
const caKey = "ca.crt"

// nextState returns the state of a Secret or ConfigMap after an event. The Gateway API requires that a deleted or invalid
// ConfigMap fails connections, so its last CAs stay only while it cannot be read.
func nextState(last *mesh.SecretState, e secretwatch.Event) *mesh.SecretState {
	if _, _, ok := mesh.ParseConfigMapSecret(e.Name); !ok {
		return credential.NextState(last, credentialName(e.Name), e.Data, e.Err)
	}
	if e.Err == nil && len(e.Data[caKey]) == 0 {
		return &mesh.SecretState{Problem: mesh.SecretInvalid, Detail: "it has no data in " + caKey}
	}
	next := credential.NextState(last, credentialName(e.Name), map[string][]byte{caKey: e.Data[caKey]}, e.Err)
	if next.Problem == mesh.SecretMissing || next.Problem == mesh.SecretInvalid {
		next.Credential = nil
	}
	return next
}
