package gatewaysecrets

import (
	"context"
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/secretwatch"
)

// statePrefix begins the names of the Secrets that hold the control plane's state, including the CA keys.
const statePrefix = "isthmus-state."

// Read follows the Secrets of Gateway API listeners and of the control plane's gateways, and the ConfigMaps of
// BackendTLSPolicies, until ctx ends. Only certificates and their keys reach the state, and the control plane's own Secrets
// are never read.
func Read(ctx context.Context, state platform.State, api secretwatch.API) error {
	watcher := secretwatch.New(api)
	defer watcher.Close()
	d := demand{state: state, reader: mesh.ControlPlaneReader()}
	known := maps.Collect(state.Snapshot().SecretsOf(d.reader).All()) // a promoted follower has the previous leader's
	for changes := state.Watch(ctx); ; {
		var updates []mesh.Update
		select {
		case <-ctx.Done():
			return nil
		case e := <-watcher.Events():
			known[e.Name] = nextState(known[e.Name], e)
			updates = append(updates, mesh.SetSecret{Reader: d.reader, Name: e.Name, State: known[e.Name]})
		case <-changes:
			if changed, err := d.refresh(ctx); err != nil {
				return err
			} else if !changed {
				continue
			}
			maps.DeleteFunc(known, func(name string, _ *mesh.SecretState) bool { return !d.wants(name) })
			watcher.Follow(ctx, slices.DeleteFunc(slices.Clone(d.names), isState))
			for _, name := range d.names {
				if isState(name) {
					refused := &mesh.SecretState{Problem: mesh.SecretInvalid, Detail: "names that begin with " + statePrefix + " are reserved for the control plane"}
					updates = append(updates, mesh.SetSecret{Reader: d.reader, Name: name, State: refused})
				}
			}
		}
		if err := state.Send(ctx, updates...); err != nil {
			return err
		}
	}
}

func isState(name string) bool { return strings.HasPrefix(credentialName(name).Name, statePrefix) }

// credentialName reads NAMESPACE/NAME, or a NAME in the control plane's namespace.
func credentialName(name string) mesh.CredentialName {
	if namespace, short, ok := strings.Cut(name, "/"); ok {
		return mesh.CredentialName{Namespace: namespace, Name: short}
	}
	return mesh.CredentialName{Namespace: mesh.SystemNamespace, Name: name}
}
