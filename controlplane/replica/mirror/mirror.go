// Package mirror copies the part of the mesh state that only the leader knows to the other replicas. [Diff] runs on the leader,
// and [State] on every replica.
//
// The values are inputs of the state, such as imports and VIPs. Each replica derives the rest from them and from the registry.
package mirror

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"reflect"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
)

// Entry identifies one value. Key is JSON.
type Entry struct{ Kind, Key string }

// Change sets an entry to a JSON value. An empty Value deletes it. A replica ignores kinds and fields of later releases.
type Change struct {
	Entry Entry
	Value []byte
}

// The kinds of entries.
const (
	kindTrust      = "trust"
	kindDrained    = "drained"
	kindVIP        = "vip"
	kindSlots      = "slots"
	kindEdgePorts  = "edge-ports"
	kindKeys       = "jwks"
	kindCredential = "credential"
	kindSecret     = "secret"
	kindHealth     = "health"
	kindCatalogue  = "catalogue"
	kindImport     = "import"
)

// trust has Identity only after the cluster has left its federation.
type trust struct{ Trust, Identity *mesh.Trust }

// health is what a workload's sidecar reports. It applies only while the workload has this address and origin.
type health struct {
	Address netip.Addr
	Machine bool
	Ready   bool
	Down    []uint32
	Failed  bool `json:",omitempty"`
}

type secretKey struct {
	Reader mesh.WorkloadName
	Name   string
}

type importKey struct {
	Cluster mesh.ClusterName
	Service mesh.ServiceName
}

// header is a catalogue without its services.
type header struct {
	mesh.Catalogue
	Services struct{} `json:",omitzero"` // hides the catalogue's field
}

// imported is a service without its compiled rules. HasRules is false if it has none, or if the leader has rejected them.
type imported struct {
	Service  mesh.ExportedService
	HasRules bool
}

// Diff returns the changes between two snapshots of the leader. kubeletHealth is platform.Serving.KubeletHealth.
func Diff(old, next *world.Snapshot, kubeletHealth bool) ([]Change, error) {
	var e encoder
	if old.Trust != next.Trust || old.Identity != next.Identity {
		value := trust{Trust: next.Trust}
		if next.Trust == nil {
			value.Identity = next.Identity
		}
		put(&e, kindTrust, "", &value)
	}
	if !old.Ready { // until: 10, because a follower of 0.8.0 has weaker defaults unless these entries are false
		for _, kind := range []string{"upgraded", "lax", "unguarded"} {
			put(&e, kind, "", new(false))
		}
	}
	if old.Drained != next.Drained {
		put(&e, kindDrained, "", &next.Drained)
	}
	diff(&e, kindVIP, old.AllocatedVIPs, next.AllocatedVIPs)
	diff(&e, kindSlots, old.Placements, next.Placements)
	diff(&e, kindEdgePorts, old.EdgePorts, next.EdgePorts)
	diff(&e, kindKeys, old.Keys, next.Keys)
	diff(&e, kindCredential, old.Credentials, next.Credentials)
	for reader := range immutable.Diff(old.Secrets, next.Secrets) {
		for name := range immutable.Diff(old.SecretsOf(reader), next.SecretsOf(reader)) {
			put(&e, kindSecret, secretKey{reader, name}, next.SecretsOf(reader).At(name))
		}
	}
	before, after := old.Workloads, next.Workloads
	if kubeletHealth {
		before, after = old.Machines, next.Machines
	}
	for name := range immutable.Diff(before, after) {
		if h := healthOf(after.At(name)); !reflect.DeepEqual(healthOf(before.At(name)), h) {
			put(&e, kindHealth, name, h)
		}
	}
	for cluster := range immutable.Diff(old.Remote, next.Remote) {
		e.catalogue(cluster, old.Remote.At(cluster), next.Remote.At(cluster))
	}
	return e.changes, e.err
}

func healthOf(w *mesh.Workload) *health {
	if w == nil || w.Bare {
		return nil
	}
	return &health{Address: w.Address, Machine: w.Machine, Ready: w.Ready, Down: w.Down, Failed: w.Failed}
}

// encoder collects changes and the first error.
type encoder struct {
	changes []Change
	err     error
}

func put[V any](e *encoder, kind string, key any, value *V) {
	k, err := json.Marshal(key)
	c := Change{Entry: Entry{Kind: kind, Key: string(k)}}
	if err == nil && value != nil {
		c.Value, err = json.Marshal(value)
	}
	if err != nil && e.err == nil {
		e.err = fmt.Errorf("encode %s %v: %w", kind, key, err)
	}
	e.changes = append(e.changes, c)
}

func diff[K comparable, V any](e *encoder, kind string, old, next immutable.Map[K, V]) {
	for key := range immutable.Diff(old, next) {
		put(e, kind, key, next.At(key))
	}
}

// catalogue encodes a catalogue's header and the services that changed. Either catalogue may be nil.
func (e *encoder) catalogue(cluster mesh.ClusterName, old, next *mesh.Catalogue) {
	var h *header
	var before, after map[mesh.ServiceName]*mesh.ExportedService
	if old != nil {
		before = old.Services
	}
	if next != nil {
		h, after = &header{Catalogue: *next}, next.Services
	}
	put(e, kindCatalogue, cluster, h)
	for name, service := range after {
		if before[name] != service {
			value := imported{Service: *service, HasRules: service.Producer != nil}
			value.Service.Producer = nil
			put(e, kindImport, importKey{cluster, name}, &value)
		}
	}
	for name := range before {
		if after[name] == nil {
			put[imported](e, kindImport, importKey{cluster, name}, nil)
		}
	}
}
