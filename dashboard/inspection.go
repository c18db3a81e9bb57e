package dashboard

import (
	"context"
	"encoding/json"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/mesh"
)

// readAccess reads who may call a service and who does.
func readAccess(ctx context.Context, c clients, a ask) (any, error) {
	return inspected(adminrpc.NewInspectionClient(c.conn).ServiceAccess(ctx, &adminrpc.ServiceAccessRequest{
		Namespace: a.namespace, Name: a.name, Idle: true,
	}))
}

func readWorkloads(ctx context.Context, c clients, _ ask) (any, error) {
	return inspected(adminrpc.NewInspectionClient(c.conn).ListWorkloads(ctx, &adminrpc.ListWorkloadsRequest{}))
}

func readGateways(ctx context.Context, c clients, _ ask) (any, error) {
	return inspected(adminrpc.NewInspectionClient(c.conn).ListGatewayObjects(ctx, &adminrpc.ListGatewayObjectsRequest{}))
}

// readObject reads workload/NAMESPACE/NAME or object/NAMESPACE/KIND:NAME.
func readObject(ctx context.Context, c clients, a ask) (any, error) {
	request := &adminrpc.DescribeRequest{Kind: mesh.KindWorkload, Namespace: a.namespace, Name: a.name}
	if a.page == "object" {
		request.Kind, request.Name, _ = strings.Cut(a.name, ":")
	}
	return inspected(adminrpc.NewInspectionClient(c.conn).Describe(ctx, request))
}

// inspected converts a response to the data of a page, which has every field.
func inspected(response proto.Message, err error) (any, error) {
	if err != nil {
		return nil, err
	}
	data, err := protojson.MarshalOptions{EmitUnpopulated: true}.Marshal(response)
	return json.RawMessage(data), err
}
