package xdsproxy

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/credential"
	"isthmus.dev/isthmus/trust/secretwatch"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// secretWait limits how long a new Envoy cluster waits for a Secret, which may be missing. Envoy accepts no other cluster meanwhile.
const secretWait = time.Second

// kubeSecrets reads the Secrets of a sidecar's DestinationRules with the pod's service account. So RBAC decides who gets a key,
// and the control plane never sees one. It is owned by the Proxy's goroutine.
type kubeSecrets struct {
	api     func() secretwatch.API // nil outside Kubernetes
	watcher *secretwatch.Watcher   // nil until a Secret is needed
	names   []string               // sorted
	states  map[string]*mesh.SecretState
}

// kubernetesNames returns the Kubernetes Secrets that an SDS secret is made of, in order of precedence; nil for files.
func kubernetesNames(secret string) []string {
	if name, ok := strings.CutPrefix(secret, xdsname.KubernetesKeyPair); ok && mesh.IsObjectName(name) {
		return []string{name}
	}
	if name, ok := strings.CutPrefix(secret, xdsname.KubernetesCA); ok && mesh.IsObjectName(name) {
		return []string{name + mesh.CASecretSuffix, name}
	}
	return nil
}

// want sets the SDS secrets that are in use.
func (k *kubeSecrets) want(secrets iter.Seq[string]) {
	k.names = nil
	for secret := range secrets {
		k.names = append(k.names, kubernetesNames(secret)...)
	}
	slices.Sort(k.names)
}

// follow watches the Secrets that are in use, and returns the channel of their changes, which may be nil.
func (k *kubeSecrets) follow(ctx context.Context) <-chan secretwatch.Event {
	if k.watcher == nil {
		if k.api == nil || len(k.names) == 0 {
			return nil
		}
		k.watcher, k.states = secretwatch.New(k.api()), map[string]*mesh.SecretState{}
	}
	k.watcher.Follow(ctx, k.names)
	maps.DeleteFunc(k.states, func(name string, _ *mesh.SecretState) bool { return !slices.Contains(k.names, name) })
	return k.watcher.Events()
}

func (k *kubeSecrets) close() {
	if k.watcher != nil {
		k.watcher.Close()
	}
}

// record stores a result. The last one outlasts an outage of the API server, but not a denial.
func (k *kubeSecrets) record(e secretwatch.Event) {
	last := k.states[e.Name]
	next := credential.NextState(last, mesh.CredentialName{Name: e.Name}, e.Data, e.Err)
	if next.Problem == mesh.SecretForbidden {
		next.Credential, next.Detail = nil, "the pod's service account needs a Role that allows list and watch on it"
	}
	if last == nil || next.Problem != mesh.SecretUnreadable {
		k.states[e.Name] = next
	}
}

// resource returns an SDS secret, or the zero value while a Secret has not been read.
func (k *kubeSecrets) resource(secret string) (xds.Resource, error) {
	if k.api == nil {
		return xds.Resource{}, errors.New("only a sidecar in a pod can read a Kubernetes Secret")
	}
	names := kubernetesNames(secret)
	name, state := names[0], k.states[names[0]]
	if len(names) > 1 && state != nil && state.Credential == nil && state.Problem == mesh.SecretMissing {
		name, state = names[1], k.states[names[1]]
	}
	if state == nil {
		return xds.Resource{}, nil
	}
	c, keyPair := state.Credential, len(names) == 1
	switch {
	case c == nil:
		return xds.Resource{}, fmt.Errorf("the Secret %s is %s", name, strings.TrimSuffix(string(state.Problem)+": "+state.Detail, ": "))
	case keyPair && c.OnlyCAs:
		return xds.Resource{}, fmt.Errorf("the Secret %s has no certificate and key", name)
	case keyPair:
		pair := &tlsv3.TlsCertificate{CertificateChain: inlineBytes(c.Chain), PrivateKey: inlineBytes(c.Key)}
		return xds.New(secret, &tlsv3.Secret{Name: secret, Type: &tlsv3.Secret_TlsCertificate{TlsCertificate: pair}})
	case len(c.CA) == 0:
		return systemRootsAs(secret)
	}
	verify := &tlsv3.CertificateValidationContext{TrustedCa: inlineBytes(c.CA)}
	if len(c.CRL) > 0 {
		verify.Crl = inlineBytes(c.CRL)
	}
	return xds.New(secret, &tlsv3.Secret{Name: secret, Type: &tlsv3.Secret_ValidationContext{ValidationContext: verify}})
}
