package install_test

import (
	"context"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
)

// earlierImporter lists routes in the words of 0.4.0.
type earlierImporter struct {
	adminrpc.UnimplementedMeshServer
}

func (earlierImporter) ListRoutes(context.Context, *admin.ListRoutesRequest) (*admin.ListRoutesResponse, error) {
	route := func(name, exporter, reason string) *admin.Route {
		return &admin.Route{
			Object: "VirtualService shop/" + name, Producer: exporter,
			AcceptedBy: []*admin.RouteAcceptance{{Accepted: reason == "", Reason: reason}},
		}
	}
	const fault = `spec.http[0].fault: field "fault" is not supported yet`
	return &admin.ListRoutesResponse{Routes: []*admin.Route{
		route("applies", "west", ""), route("fault", "west", fault), route("own", "", fault),
		route("overridden", "west", "this cluster has its own VirtualService"),
	}}, nil
}

func TestDryRunNamesRoutesThatStartToApply(t *testing.T) {
	p := &platform{objects: legacyObjects(), release: "mesh", socket: filepath.Join(t.TempDir(), "s")}
	if out, errs, code := p.dryRun(t); code != 0 || !strings.Contains(out, "not checked: list the exported routes") {
		t.Errorf("without a control plane: exit %d: %s%s", code, out, errs)
	}
	listener, err := new(net.ListenConfig).Listen(t.Context(), "unix", p.socket)
	if err != nil {
		t.Fatal(err)
	}
	server, served := grpc.NewServer(), make(chan error)
	adminrpc.RegisterMeshServer(server, earlierImporter{})
	go func() { served <- server.Serve(listener) }()
	defer func() { server.Stop(); <-served }()
	const want = "  check: VirtualService shop/fault of cluster west, VirtualService shop/own\n"
	if out, errs, code := p.dryRun(t); code != 0 || !strings.Contains(out, want) {
		t.Errorf("exit %d: %s%s", code, out, errs)
	}
}
