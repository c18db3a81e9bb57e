package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/admin/clusterdrain"
	"isthmus.dev/isthmus/controlplane/machines/registration"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
)

// drainServer implements adminrpc.DrainServer.
type drainServer struct {
	adminrpc.UnimplementedDrainServer
	drain *clusterdrain.Controller
	mesh  *meshServer
}

// SetDrained drains this cluster, or ends that.
func (s *drainServer) SetDrained(ctx context.Context, r *adminrpc.SetDrainedRequest) (*adminrpc.SetDrainedResponse, error) {
	return &adminrpc.SetDrainedResponse{}, s.drain.Set(ctx, r.GetDrained())
}

// DrainStatus reports where this cluster's traffic goes while it is drained, and how much still arrives.
func (s *drainServer) DrainStatus(ctx context.Context, _ *adminrpc.DrainStatusRequest) (*adminrpc.DrainStatusResponse, error) {
	return s.drain.Status(ctx, mesh.ServiceName{}, s.mesh.open(ctx))
}

// ServiceDrainStatus is DrainStatus for one exported service.
func (s *drainServer) ServiceDrainStatus(
	ctx context.Context, r *adminrpc.ServiceDrainStatusRequest,
) (*adminrpc.DrainStatusResponse, error) {
	name, err := serviceToDrain(r.GetNamespace(), r.GetName())
	if err != nil {
		return nil, err
	}
	return s.drain.Status(ctx, name, s.mesh.open(ctx))
}

// SetServiceDrained annotates a ServiceExport, and changes nothing else in it. An undrain sets "false", because a write that is
// handed over to the caller cannot remove an annotation.
func (s *drainServer) SetServiceDrained(
	ctx context.Context, r *adminrpc.SetServiceDrainedRequest,
) (*adminrpc.SetServiceDrainedResponse, error) {
	name, err := serviceToDrain(r.GetNamespace(), r.GetName())
	if err != nil {
		return nil, err
	}
	registry, response := s.mesh.config.Registry, &adminrpc.SetServiceDrainedResponse{}
	stored, err := registry.Get(ctx, registration.ExportName(name))
	if errors.Is(err, config.ErrNotFound) {
		return nil, clusterdrain.NotExported(name)
	} else if err != nil {
		return nil, err
	}
	var object map[string]any
	if err := json.Unmarshal(stored.JSON, &object); err != nil {
		return nil, fmt.Errorf("decode %s: %w", stored.Name, err)
	}
	annotations := childOf(childOf(object, "metadata"), "annotations")
	value, isSet := annotations[settings.Drain.Key]
	if value == strconv.FormatBool(r.GetDrained()) || !isSet && !r.GetDrained() {
		return response, nil
	}
	annotations[settings.Drain.Key] = strconv.FormatBool(r.GetDrained())
	raw, err := json.Marshal(object)
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", stored.Name, err)
	}
	_, err = registry.Commit(ctx, config.Change{Name: stored.Name, JSON: raw, Expect: stored.Version})
	return response, conflict(err)
}

// serviceToDrain requires a full name. Without one, the caller would get the status of all namespaces.
func serviceToDrain(namespace, name string) (mesh.ServiceName, error) {
	service := mesh.ServiceName{Namespace: namespace, Name: name}
	if err := service.Validate(); err != nil {
		return service, hint.Wrap(hint.Code(status.Error(codes.InvalidArgument, err.Error()), "invalid_name"),
			"give the name of the Service, and its namespace with -n")
	}
	return service, nil
}

// childOf returns a JSON object's field, which it creates if necessary.
func childOf(object map[string]any, field string) map[string]any {
	child, ok := object[field].(map[string]any)
	if !ok {
		child = map[string]any{}
		object[field] = child
	}
	return child
}
