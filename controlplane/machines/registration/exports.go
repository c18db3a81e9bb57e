package registration

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
)

func ExportName(name mesh.ServiceName) mesh.ObjectName {
	return mesh.ObjectName{Kind: config.KindServiceExport, Namespace: name.Namespace, Name: name.Name}
}

// Exportable says why a service cannot be exported.
func Exportable(snapshot *world.Snapshot, name mesh.ServiceName) error {
	if err := name.Validate(); err != nil {
		return hint.Code(status.Error(codes.InvalidArgument, err.Error()), "invalid_name")
	}
	if err := mesh.CheckSNI(name.ClusterSetHost()); err != nil {
		return hint.Wrap(hint.Code(status.Error(codes.InvalidArgument, err.Error()), "name_too_long"), "give the service or its namespace a shorter name")
	}
	if err := Granted(snapshot, name.Namespace); err != nil {
		return fmt.Errorf("export service %s: %w", name, err)
	}
	if b := snapshot.Bypassed(name); b != nil && b.Service == nil {
		return hint.Wrap(hint.Code(status.Errorf(codes.FailedPrecondition, "service %s %s, so it cannot be exported", name, b.Why), "invalid_service_type"),
			"export a Service that has a TCP port, and no cluster IP or one of a family that the mesh carries")
	}
	return nil
}

// Granted says why the cluster may not export from a namespace. Outside a
// federation there is nobody to ask, and nothing is exported anyway.
func Granted(snapshot *world.Snapshot, namespace string) error {
	if snapshot.Trust == nil {
		return nil
	}
	self, ok := snapshot.Trust.Member(snapshot.Trust.Self)
	if ok && self.Grants(namespace) {
		return nil
	}
	err := fmt.Errorf("cluster %s is not granted namespace %q", snapshot.Trust.Self, namespace)
	return hint.Wrapf(hint.Code(err, "not_granted"), "run on the authority cluster: isthmus cluster grant %s %s; or use a namespace that is already granted", snapshot.Trust.Self, namespace)
}

// ExportObject is a ServiceExport, to some clusters or, with none, to all. It keeps the other settings of present, which may be nil.
func ExportObject(name mesh.ServiceName, to []string, present *mesh.Export) ([]byte, error) {
	meta, annotations := map[string]any{"name": name.Name, "namespace": name.Namespace}, map[string]string{}
	object := map[string]any{"metadata": meta}
	if present != nil {
		var routesFrom []string
		for _, cluster := range present.RoutesFrom {
			routesFrom = append(routesFrom, string(cluster))
		}
		if len(routesFrom) > 0 {
			annotations[mesh.AnnotationAcceptRoutes] = strings.Join(routesFrom, ",")
		}
		if present.RequireSidecar || present.AcceptEdge {
			annotations[mesh.AnnotationRequireSidecar] = fmt.Sprint(present.RequireSidecar)
		}
		if present.Drained {
			annotations[settings.Drain.Key] = "true"
		}
		if present.WaivesPolicyGap {
			annotations[settings.WaivePolicyGap.Key] = "true"
		}
		spec := map[string]map[string]string{"exportedLabels": present.Labels, "exportedAnnotations": present.Annotations}
		if maps.DeleteFunc(spec, func(_ string, m map[string]string) bool { return len(m) == 0 }); len(spec) > 0 {
			object["spec"] = spec
		}
	}
	if len(to) > 0 {
		for _, c := range to {
			if err := mesh.ClusterName(c).Validate(); err != nil {
				return nil, hint.Wrap(hint.Code(status.Error(codes.InvalidArgument, err.Error()), "invalid_name"), "use the names from isthmus cluster list, for example --to east,west")
			}
		}
		annotations[config.AnnotationExportTo] = strings.Join(to, ",")
	}
	if len(annotations) > 0 {
		meta["annotations"] = annotations
	}
	return encode(config.KindServiceExport, object)
}

// encode renders an object made here and reads it back as one that was applied:
// what would be refused there is refused here, with the first finding's words.
func encode(kindName string, object map[string]any) ([]byte, error) {
	kind, ok := config.KindNamed(kindName)
	if !ok {
		return nil, fmt.Errorf("create object: unknown kind %s", kindName)
	}
	object["apiVersion"], object["kind"] = kind.APIVersion(), kind.Name
	raw, err := json.Marshal(object)
	if err != nil {
		return nil, fmt.Errorf("encode object: %w", err)
	}
	read, findings := config.Decode([]config.File{{Name: "request", Data: raw}}, "")
	for _, f := range findings {
		if f.Level == mesh.LevelError {
			return nil, hint.Wrap(hint.Code(status.Errorf(codes.InvalidArgument, "%s: %s", f.Object, f.Message), "invalid"), f.Fix)
		}
	}
	if len(read) != 1 {
		return nil, errors.New("internal error: cannot decode a generated object")
	}
	return read[0].JSON, nil
}
