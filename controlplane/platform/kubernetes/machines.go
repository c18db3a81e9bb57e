package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/reconcile"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// machineAPI is the part of the API server that serves machines.
type machineAPI interface {
	MachineAddress(ctx context.Context) (string, error)
	Mark(ctx context.Context, name mesh.ObjectName, is mesh.Condition) error
}

// machines does for the workloads of WorkloadEntries what the kubelet and the cluster's network do for pods.
type machines struct {
	api     machineAPI
	state   platform.State
	monitor *reconcile.Monitor
	log     *slog.Logger
}

// machineRole implements platform.Settings.MachineRole.
func machineRole(role mesh.ProxyKind) error {
	if role == mesh.Sidecar {
		return nil
	}
	err := status.Errorf(codes.InvalidArgument, "role %s cannot enroll in a Kubernetes cluster, whose gateways are pods", role)
	return hint.Wrap(hint.Code(err, "usage"), "use --role sidecar; enable gateways in the Helm values")
}

// sendHealth applies the readiness that machines report. The kubelet decides that of pods. The tracker repeats a report that
// arrived before its workload was known.
func (m machines) sendHealth(ctx context.Context, updates ...mesh.Update) error {
	known := m.state.Snapshot().Machines
	updates = slices.DeleteFunc(slices.Clone(updates), func(u mesh.Update) bool {
		h, ok := u.(mesh.SetHealth)
		return !ok || known.At(h.Name) == nil
	})
	if len(updates) == 0 {
		return nil
	}
	return m.state.Send(ctx, updates...)
}

func registered(w *mesh.Workload) bool { return w != nil && w.UID != "" }

// readiness is the condition of a machine's workload.
func readiness(w *mesh.Workload) mesh.Condition {
	if w.Ready {
		return mesh.Condition{Type: kube.ConditionReady, True: true, Reason: "Ready", Message: "the workload receives traffic"}
	}
	return mesh.Condition{Type: kube.ConditionReady, Reason: "NotReady", Message: "the workload's sidecar is not connected, or its readiness probe fails"}
}

// recordReadiness writes the readiness of registered workloads to their WorkloadEntries, until ctx ends.
func (m machines) recordReadiness(ctx context.Context) error {
	queue := reconcile.New(reconcile.Config{
		Name: "machines", Sync: m.writeReadiness, PerSecond: writesPerSecond, Monitor: m.monitor, Log: m.log,
	})
	queue.Run(ctx, func() {
		seen := &world.Snapshot{}
		for range m.state.Watch(ctx) {
			s := m.state.Snapshot()
			if !s.Ready {
				continue
			}
			for name := range immutable.Diff(seen.Machines, s.Machines) {
				if registered(seen.Machines.At(name)) || registered(s.Machines.At(name)) {
					queue.Add(reconcile.Key{Kind: config.KindWorkloadEntry, Namespace: name.Namespace, Name: name.Name})
				}
			}
			seen = s
		}
	})
	return nil
}

func (m machines) writeReadiness(ctx context.Context, entry reconcile.Key) error {
	w := m.state.Snapshot().Machines.At(mesh.WorkloadName{Namespace: entry.Namespace, Name: entry.Name})
	if w == nil {
		return nil
	}
	return m.api.Mark(ctx, entry, readiness(w))
}

// checks reports whether machines can reach the control plane. It returns nothing for a cluster that neither accepts nor has any.
func (m machines) checks(ctx context.Context) []health.Check {
	n := 0
	for _, w := range m.state.Snapshot().Machines.All() {
		if registered(w) {
			n++
		}
	}
	check := health.Check{ID: "machine-access", Status: health.Warn}
	switch address, err := m.api.MachineAddress(ctx); {
	case err == nil:
		check.Status, check.Message = health.OK, fmt.Sprintf("machines reach the control plane at %s; registered workloads: %d", address, n)
	case errors.Is(err, kube.ErrMachinesDisabled) && n == 0:
		return nil
	default:
		check.Message, check.Hint = fmt.Sprintf("%v; registered workloads: %d", err, n), hint.Of(err)
	}
	return []health.Check{check}
}
