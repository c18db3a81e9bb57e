//go:build integration

package meshtest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/api/rpc/scope"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/netlisten"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/test/kit/meshtest"
)

// adminOnly lists the services and methods that a team may not call. Any other needs a rule in api/rpc/scope.
var adminOnly = strings.Fields(`
	Addresses AdminCredentials Backups Changes Enrollment Gateways LocalGateway Machines Observers Profiler Program Restores
	RootCertification Secrets Transfer
	Drain/DrainStatus Drain/SetDrained
	Federation/BlockCluster Federation/CreateToken Federation/EvictCluster Federation/GrantNamespaces Federation/Init Federation/Join
	Federation/Leave Federation/ListTokens Federation/RevokeToken
	Mesh/DeregisterWorkload Mesh/InspectProxy Mesh/RegisterWorkload
	Trust/AbortRotation Trust/AcceptLink Trust/Audit Trust/BackupAuthority Trust/ListLinks Trust/MakeLink Trust/RemoveLink
	Trust/RenewRecovery Trust/RestoreAuthority Trust/ResumeRotation Trust/RotateRoot Trust/ServeBundle Trust/TrustBundle Trust/VerifyTrust`)

// teamObjects are the objects of a team. All of their names contain its namespace, TEAM.
const teamObjects = `
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: TEAM-api, namespace: TEAM}
spec:
  hosts: [TEAM-api]
  http: [{route: [{destination: {host: TEAM-api, subset: TEAM-v1}}]}]
---
apiVersion: networking.istio.io/v1
kind: ServiceEntry
metadata: {name: TEAM-api, namespace: TEAM}
spec: {hosts: [TEAM.example.com], resolution: DNS, ports: [{number: 443, name: tls, protocol: TLS}]}
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: TEAM-api, namespace: TEAM}
spec: {rules: [{from: [{source: {namespaces: [TEAM, partner]}}]}]}
`

// TestEveryAdminMethodHidesOtherTeams calls every method of a real control plane as each of two teams, about its own namespace,
// about the other's and about one that does not exist. A third namespace, partner, calls both from the workload "private".
func TestEveryAdminMethodHidesOtherTeams(t *testing.T) {
	m := meshtest.Start(t, meshtest.Clusters("east", "west"))
	east := m.Cluster("east")
	east.Run(meshtest.Instance{Namespace: "partner", Name: "private-1"})
	for _, team := range []string{"shop", "vault"} {
		m.Cluster("west").Register(meshtest.Instance{Namespace: team, Name: team + "-api-2", Service: team + "-api", Export: true})
		east.Run(meshtest.Instance{Namespace: team, Name: team + "-api-1", Service: team + "-api", Export: true})
		east.Apply(strings.ReplaceAll(teamObjects, "TEAM", team))
		name := mesh.ServiceName{Namespace: team, Name: team + "-api"}
		until(t, "east imports "+team, func() bool { return east.Knows(name, "west") })
		countTeamCalls(east, name)
	}
	for team, other := range map[string]string{"shop": "vault", "vault": "shop"} {
		t.Run(team, func(t *testing.T) {
			t.Parallel()
			conn, informative := connectAsTeam(t, east, team), 0
			for _, method := range adminMethods() {
				if walkMethod(t, conn, method, team, other) {
					informative++
				}
			}
			if informative < 15 {
				t.Errorf("only %d methods show the team its own namespace, so this test proves little", informative)
			}
			access := &adminrpc.ServiceAccessRequest{Namespace: team, Name: team + "-api"}
			got, err := adminrpc.NewInspectionClient(conn).ServiceAccess(t.Context(), access)
			if err != nil || !strings.Contains(got.GetPolicyYaml(), "/ns/partner/sa/robot") {
				t.Errorf("the suggested policy lacks the identity of the partner: %v, %v", got, err)
			}
			edges, err := adminrpc.Whole(adminrpc.NewMeshClient(conn).Edges(t.Context(), &adminpb.EdgesRequest{}))
			if err != nil || !strings.Contains(edges.String(), "/ns/partner/sa/robot") {
				t.Errorf("the edges lack the identity of the partner: %v, %v", edges, err)
			}
		})
	}
}

func countTeamCalls(c *meshtest.Cluster, service mesh.ServiceName) {
	party := func(namespace, workload, account string) traffic.Party {
		id := mesh.WorkloadID(mesh.TrustDomainOf("east", mesh.FederationName(c.Status().GetFederation())), namespace, account)
		return traffic.Party{Cluster: "east", Namespace: namespace, Workload: workload, Principal: id.String()}
	}
	own := party(service.Namespace, service.Name, "default")
	for _, reporter := range []traffic.Reporter{traffic.Source, traffic.Destination} {
		for _, client := range []traffic.Party{own, party("partner", "private", "robot")} {
			for _, code := range []uint16{200, 503} {
				s := traffic.Series{Reporter: reporter, Source: client, Destination: own, Service: service.LocalHost(), Protocol: mesh.HTTP, Code: code}
				c.Counts().Add(time.Now(), "east", s, traffic.Counts{Requests: 100})
			}
		}
	}
}

// walkMethod reports whether a response showed the team its own namespace.
func walkMethod(t *testing.T, conn *grpc.ClientConn, method protoreflect.MethodDescriptor, team, other string) (informative bool) {
	service := string(method.Parent().Name())
	name := service + "/" + string(method.Name())
	_, err := callMethod(t.Context(), conn, method, newMessage(method.Input()))
	denied := status.Code(err) == codes.PermissionDenied && strings.Contains(hint.Of(err), "pods/portforward")
	if listed := slices.Contains(adminOnly, service) || slices.Contains(adminOnly, name); listed != denied {
		t.Errorf("%s: listed in adminOnly %t, but denied %t (%v); give it a rule in api/rpc/scope, or list it", name, listed, denied, err)
	}
	if denied {
		return false
	}
	own, foreign, absent := requestsAbout(method, team), requestsAbout(method, other), requestsAbout(method, "nowhere")
	for i := range own {
		var outcomes [3]string
		for j, request := range []proto.Message{own[i], foreign[i], absent[i]} {
			text, err := callMethod(t.Context(), conn, method, request)
			if err != nil {
				outcomes[j] = fmt.Sprintf("%s %s: %v; %s", status.Code(err), hint.CodeOf(err), err, hint.Of(err))
			}
			if !strings.Contains(fmt.Sprint(request), other) { // an error may repeat a name of its request; those are compared below
				text += outcomes[j]
			}
			if strings.Contains(text, other) || strings.Contains(text, "private") {
				t.Errorf("%s(%v) reveals another namespace: %s", name, request, text)
			}
			if j > 0 && strings.Contains(outcomes[j], "handed over") {
				t.Errorf("%s(%v) would write to another namespace", name, request)
			}
			informative = informative || err == nil && strings.Contains(text, team)
		}
		if r, ok := own[i].(*adminpb.ExplainRequest); ok && strings.Contains(r.GetFrom(), other) { // from the team's own namespace
			_, err := callMethod(t.Context(), conn, method, r)
			if err == nil || strings.Contains(hint.Of(err), other) {
				t.Errorf("%s(%v) finds or suggests another namespace's client: %v; %s", name, r, err, hint.Of(err))
			}
		}
		if strings.ReplaceAll(outcomes[1], other, "nowhere") != strings.ReplaceAll(outcomes[2], other, "nowhere") {
			t.Errorf("%s(%v) reveals that it exists: %q, but otherwise %q", name, foreign[i], outcomes[1], outcomes[2])
		}
	}
	return informative
}

// requestsAbout returns a request for each combination of the fields that select something.
func requestsAbout(method protoreflect.MethodDescriptor, team string) []proto.Message {
	api := team + "-api"
	choices := map[protoreflect.Name][]any{
		"namespace": {team, ""}, "name": {api, ""}, "all_namespaces": {true, false}, "why": {true, false}, "idle": {true},
		"problems": {true}, "account": {"robot"}, "route": {"http[0]"},
		"expression": {"istio_requests_total", `sum by (source_workload) (istio_requests_total)`},
		"kind":       {"VirtualService", "service", "workload", "route"},
		"workload":   {api + "." + team, team + "/" + api + "-1", api + "-2." + team, "east/" + team + "/" + api, "svc/" + api + "." + team},
		"from":       {api + "." + team, "east/" + team + "/" + api, "shop-api.shop", "vault-api.vault", ""},
		"host":       {api + "." + team + ".svc.cluster.local", api + "." + team, api + "x." + team, ""},
	}
	out, fields := []proto.Message{newMessage(method.Input())}, method.Input().Fields()
	for i := range fields.Len() {
		field, base := fields.Get(i), out
		values := choices[field.Name()]
		if field.Name() == "changes" {
			object := team + "/" + api
			values = []any{nil, "cluster:west=gone", "workload:" + object + "-1=gone", "weight:" + object + ":" + team + "-v1=100"}
		}
		if len(values) > 0 {
			out = nil
		}
		for _, value := range values {
			for _, request := range base {
				next := proto.Clone(request)
				if text, ok := value.(string); ok && field.IsList() {
					next.ProtoReflect().Mutable(field).List().Append(protoreflect.ValueOfMessage((&adminpb.ExplainChange{Text: text}).ProtoReflect()))
				} else if value != nil {
					next.ProtoReflect().Set(field, protoreflect.ValueOf(value))
				}
				out = append(out, next)
			}
		}
	}
	return out
}

func adminMethods() (out []protoreflect.MethodDescriptor) {
	for file := range protoregistry.GlobalFiles.RangeFiles {
		for i := 0; strings.HasPrefix(file.Path(), "api/rpc/adminrpc/") && i < file.Services().Len(); i++ {
			for j, methods := 0, file.Services().Get(i).Methods(); j < methods.Len(); j++ {
				out = append(out, methods.Get(j))
			}
		}
	}
	return out
}

func newMessage(d protoreflect.MessageDescriptor) proto.Message {
	found, err := protoregistry.GlobalTypes.FindMessageByName(d.FullName())
	if err != nil {
		panic(err) // each has generated code
	}
	return found.New().Interface()
}

func fullName(method protoreflect.MethodDescriptor) string {
	return fmt.Sprintf("/%s/%s", method.Parent().FullName(), method.Name())
}

// receive passes each response of a unary or streaming method to take. A watch ends once it has sent what exists.
func receive(
	ctx context.Context, conn grpc.ClientConnInterface, method protoreflect.MethodDescriptor, request any, take func(proto.Message) error,
) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, fullName(method))
	if err != nil {
		return err
	}
	_, _ = stream.SendMsg(request), stream.CloseSend() // RecvMsg returns the cause of a failure
	for {
		response := newMessage(method.Output())
		if err := stream.RecvMsg(response); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return rpcerror.Error(err)
		}
		if event, ok := response.(*adminpb.WatchEvent); ok && event.GetType() == adminpb.WatchEvent_SYNCED {
			return nil
		}
		if err := take(response); err != nil {
			return err
		}
	}
}

func callMethod(ctx context.Context, conn *grpc.ClientConn, method protoreflect.MethodDescriptor, request proto.Message) (string, error) {
	var text strings.Builder
	err := receive(ctx, conn, method, request, func(response proto.Message) error {
		_, err := fmt.Fprintln(&text, response)
		return err
	})
	return text.String(), err
}

// teamEnd is the server's end of a team's connection.
type teamEnd struct {
	net.Conn
	peer scope.Peer
}

func (c teamEnd) RemoteAddr() net.Addr { return c.peer }

// connectAsTeam puts the control plane's filter for teams in front of a cluster's admin socket.
func connectAsTeam(t *testing.T, c *meshtest.Cluster, team string) *grpc.ClientConn {
	server := grpc.NewServer(slices.Concat(rpcerror.ServerOptions(nil), scope.ServerOptions())...)
	services := map[protoreflect.FullName]*grpc.ServiceDesc{}
	for _, method := range adminMethods() {
		name := method.Parent().FullName()
		if services[name] == nil {
			services[name] = &grpc.ServiceDesc{ServiceName: string(name)}
		}
		addRelay(services[name], method, c.Admin())
	}
	for _, service := range services {
		server.RegisterService(service, nil)
	}
	queue := netlisten.NewQueue(netlisten.QueueAddr("teams"))
	go func() { _ = server.Serve(queue) }() // ends with Stop
	t.Cleanup(server.Stop)
	conn, err := grpc.NewClient("passthrough:///teams", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			near, far := net.Pipe()
			queue.Offer(ctx, teamEnd{far, scope.Peer{Scope: scope.Of(team), Expires: time.Now().Add(time.Hour)}})
			return near, nil
		}))
	must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// addRelay serves a method by calling it on admin, as generated code would call a handler. It passes on no write.
func addRelay(service *grpc.ServiceDesc, method protoreflect.MethodDescriptor, admin grpc.ClientConnInterface) {
	if method.IsStreamingServer() {
		service.Streams = append(service.Streams, grpc.StreamDesc{
			StreamName: string(method.Name()), ServerStreams: true, Handler: func(_ any, stream grpc.ServerStream) error {
				request := newMessage(method.Input())
				if err := stream.RecvMsg(request); err != nil {
					return err
				}
				return receive(stream.Context(), admin, method, request, func(response proto.Message) error { return stream.SendMsg(response) })
			},
		})
		return
	}
	relay := func(ctx context.Context, request any) (any, error) {
		if _, applies := request.(*adminpb.ApplyRequest); !applies && !adminrpc.ReadOnly(fullName(method), request) {
			return nil, status.Error(codes.Aborted, "handed over")
		}
		response := newMessage(method.Output())
		return response, admin.Invoke(ctx, fullName(method), request, response)
	}
	service.Methods = append(service.Methods, grpc.MethodDesc{
		MethodName: string(method.Name()),
		Handler: func(_ any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
			request := newMessage(method.Input())
			if err := decode(request); err != nil {
				return nil, err
			}
			return intercept(ctx, request, &grpc.UnaryServerInfo{FullMethod: fullName(method)}, relay)
		},
	})
}
