package admin

import (
	"context"
	"errors"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/machines/ownership"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

// Owner registers workloads without being an administrator, so it may replace only its own.
type Owner struct {
	// Machine and Enrollment are the name and the UID of an enrolled machine. They are empty for the control plane's own machine.
	Machine, Enrollment string
	// Ports and Weight come from the machine's WorkloadGroup.
	Ports  map[string]uint32
	Weight uint32
}

// RegisterOwned writes the objects of RegisterWorkload for an owner, and returns the proxy's identity. The cluster must be in a federation.
func RegisterOwned(ctx context.Context, registry Registry, snapshot *world.Snapshot, request *adminpb.RegisterWorkloadRequest, owner Owner) (proxy mesh.ProxyID, account string, err error) {
	w, err := checkedWorkload(request)
	if err != nil {
		return mesh.ProxyID{}, "", err
	}
	entry := mesh.ObjectName{Kind: config.KindWorkloadEntry, Namespace: w.GetNamespace(), Name: w.GetName()}
	s := &meshServer{config: Config{Registry: registry}}
	return proxyOf(w), w.GetServiceAccount(), s.register(ctx, snapshot, w, entry, &owner)
}

// entryChange returns the write of a workload's entry. An administrator, whose owner is nil, replaces whatever has the name.
func (s *meshServer) entryChange(ctx context.Context, entry mesh.ObjectName, raw []byte, kind mesh.ProxyKind, owner *Owner) (config.Change, error) {
	if owner == nil {
		return config.Change{Name: entry, JSON: raw, Expect: config.AnyVersion}, nil
	}
	stored, err := s.config.Registry.Get(ctx, entry)
	if errors.Is(err, config.ErrNotFound) {
		stored = config.Stored{Name: entry}
	} else if err != nil {
		return config.Change{}, err
	}
	return ownership.Claim(stored, raw, ownership.Owner{Kind: kind, Machine: owner.Machine, Enrollment: owner.Enrollment})
}
