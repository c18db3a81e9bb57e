package demo

import (
	"context"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/demo/supervisor"
)

// adminRegistrar registers workloads by the admin API, as `isthmus workload run` does.
type adminRegistrar struct{}

// Register implements supervisor.Registrar.
func (adminRegistrar) Register(ctx context.Context, socket string, w supervisor.Workload) ([]byte, error) {
	conn, err := control.DialAdmin(socket)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	reply, err := adminrpc.NewMeshClient(conn).RegisterWorkload(ctx, registration(w))
	if err != nil {
		return nil, err
	}
	return reply.GetToken(), nil
}

func registration(w supervisor.Workload) *adminpb.RegisterWorkloadRequest {
	r := &adminpb.RegisterWorkloadRequest{
		Kind: string(w.Kind), Namespace: w.Namespace, Name: w.Name, ServiceAccount: w.Account,
		Address: w.Address, Zone: w.Zone, Labels: w.Labels, Service: w.Service, Export: w.Export, TokenOnly: w.Known,
	}
	for _, p := range w.Ports {
		r.Ports = append(r.Ports, &adminpb.WorkloadPort{Name: p.Name, Number: uint32(p.Number), Protocol: p.Protocol})
	}
	return r
}

// Deregister implements supervisor.Registrar.
func (adminRegistrar) Deregister(ctx context.Context, socket, namespace, name string) error {
	conn, err := control.DialAdmin(socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = adminrpc.NewMeshClient(conn).DeregisterWorkload(ctx, &adminpb.DeregisterWorkloadRequest{Namespace: namespace, Name: name})
	return err
}

// Member implements supervisor.Registrar.
func (adminRegistrar) Member(ctx context.Context, socket string) (bool, error) {
	conn, err := control.DialAdmin(socket)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	status, err := adminrpc.NewFederationClient(conn).Status(ctx, &adminpb.StatusRequest{})
	if err != nil {
		return false, err
	}
	return status.GetRole() != "", nil
}
