package kubernetes

import (
	"context"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// handing has whoever asks for a change make it.
type handing struct {
	kube.Registry
	domain mesh.ClusterDomain
	stack  ipstack.Stack
}

// Decode makes the admin API accept the Services that only Kubernetes implements, such as headless ones.
func (h handing) Decode(files []config.File, defaultNamespace string) ([]config.Object, []mesh.Finding) {
	files = slices.Clone(files)
	for i := range files {
		files[i].ClusterDomain, files[i].IPStack = h.domain, h.stack
	}
	return config.DecodeForKubernetes(files, defaultNamespace)
}

// Commit implements platform.Registry. There are no new versions yet.
func (h handing) Commit(ctx context.Context, changes ...config.Change) ([]int64, error) {
	writes := make([]*adminpb.Write, 0, len(changes))
	for _, c := range changes {
		writes = append(writes, &adminpb.Write{Kind: c.Name.Kind, Namespace: c.Name.Namespace, Name: c.Name.Name, Json: c.JSON, Expect: c.Expect})
	}
	if handed, err := adminrpc.HandOver(ctx, writes...); err != nil || !handed {
		if err == nil {
			err = hint.Wrap(hint.Code(status.Error(codes.FailedPrecondition, "on Kubernetes, objects cannot be changed through the control plane"), "read_only"), "use kubectl, or select the cluster with --context")
		}
		return nil, err
	}
	return make([]int64, len(changes)), nil
}

// Delete implements platform.Registry.
func (h handing) Delete(ctx context.Context, name mesh.ObjectName, expect int64) error {
	if _, err := h.Get(ctx, name); err != nil {
		return err
	}
	_, err := h.Commit(ctx, config.Change{Name: name, Expect: expect})
	return err
}
