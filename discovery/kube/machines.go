package kube

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// MachineService is the Service through which machines reach the control plane. The chart creates it if machines.enabled is set.
const MachineService = "isthmus-machines"

// EnableMachines is the hint for an installation without that Service and its RBAC permissions.
const EnableMachines = "set the Helm value machines.enabled=true with isthmus upgrade or helm upgrade"

// ErrMachinesDisabled means that [MachineService] does not exist.
var ErrMachinesDisabled = errors.New("this cluster does not accept machines: Service " + mesh.SystemNamespace + "/" + MachineService + " does not exist")

func (c *Client) machineService(ctx context.Context) (*corev1.Service, error) {
	var s corev1.Service
	err := c.server.Core().Get().Namespace(mesh.SystemNamespace).Resource("services").Name(MachineService).Do(ctx).Into(&s)
	if apierrors.IsNotFound(err) {
		return nil, hint.Wrap(hint.Code(ErrMachinesDisabled, "machines_disabled"), EnableMachines)
	} else if err != nil {
		return nil, c.server.Explain(err, "get Service "+MachineService)
	}
	return &s, nil
}

// MachineAddress returns the HOST:PORT at which machines reach the control plane.
func (c *Client) MachineAddress(ctx context.Context) (string, error) {
	s, err := c.machineService(ctx)
	if err != nil {
		return "", err
	}
	at, _, err := c.exposed(ctx, s)
	if err != nil {
		return "", err
	} else if len(at) > 0 {
		return at[0], nil
	}
	err = hint.Code(fmt.Errorf("the Service %s/%s of type %s has no external address, so machines cannot reach the control plane", s.Namespace, s.Name, s.Spec.Type), "no_machine_address")
	if s.Spec.Type == corev1.ServiceTypeLoadBalancer {
		return "", hint.Wrap(err, "wait for the load balancer; if the cluster has no load balancer controller, set the Helm value machines.type=NodePort")
	}
	return "", hint.Wrap(err, "set the Helm value machines.address to the HOST:PORT at which you expose it")
}

// ForgetMachineLeader deletes the EndpointSlice by which [MachineService] led to one pod before it had a selector.
func (c *Client) ForgetMachineLeader(ctx context.Context) error {
	name := leaderSlice(MachineService)
	err := c.endpointSlice("GET", name).Do(ctx).Error()
	if err == nil {
		err = c.endpointSlice("DELETE", name).Do(ctx).Error()
	}
	if err != nil && !apierrors.IsNotFound(err) {
		return c.server.Explain(err, "delete EndpointSlice "+name)
	}
	return nil
}

func versionOf(o metav1.Object) int64 {
	version, _ := strconv.ParseInt(o.GetResourceVersion(), 10, 64) // decimal, as KEP-5504 has it
	return version
}
