package cli_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/peer/observepb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/internal/hint"
)

// fake is a control plane with canned answers that writes down what it was asked.
type fake struct {
	adminrpc.UnimplementedConfigServer
	adminrpc.UnimplementedFederationServer
	adminrpc.UnimplementedMeshServer
	adminrpc.UnimplementedTrustServer
	adminrpc.UnimplementedSecretsServer
	adminrpc.UnimplementedProgramServer
	adminrpc.UnimplementedObserversServer

	mu  sync.Mutex
	log *os.File // one line a request: method and body
	// member is a file: while it is there, this is the control plane of a member, north, that exports reviews.
	member string

	rotation rotation
}

// serveFake serves a fake on socket, which may have a long path, until cleanup; requests go to the file at log.
func serveFake(socket, log string, cleanup func(func())) error {
	file, err := os.Create(log)
	if err != nil {
		return err
	}
	folder, err := os.Open(filepath.Dir(socket))
	if err != nil {
		return err
	}
	defer folder.Close()
	listener, err := net.Listen("unix", filepath.Join("/proc/self/fd", strconv.Itoa(int(folder.Fd())), filepath.Base(socket)))
	if err != nil {
		return err
	}
	f := &fake{log: file, member: filepath.Join(filepath.Dir(socket), "member")}
	options := append(rpcerror.ServerOptions(nil), grpc.ChainUnaryInterceptor(f.record))
	server := grpc.NewServer(options...)
	adminrpc.RegisterConfigServer(server, f)
	adminrpc.RegisterFederationServer(server, f)
	adminrpc.RegisterMeshServer(server, f)
	adminrpc.RegisterTrustServer(server, f)
	adminrpc.RegisterRootCertificationServer(server, fakeRoots{})
	adminrpc.RegisterRestoresServer(server, fakeRestores{})
	adminrpc.RegisterInspectionServer(server, fakeWorkloads{})
	adminrpc.RegisterSecretsServer(server, f)
	adminrpc.RegisterProgramServer(server, f)
	adminrpc.RegisterObserversServer(server, f)
	done := make(chan struct{})
	go func() { defer close(done); _ = server.Serve(listener) }()
	cleanup(func() { server.Stop(); <-done; file.Close() })
	return nil
}

func (f *fake) record(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	if err := f.note(info.FullMethod[strings.LastIndex(info.FullMethod, ".")+1:], request.(proto.Message)); err != nil {
		return nil, err
	}
	return handle(ctx, request)
}

// note writes a request down.
func (f *fake) note(method string, request proto.Message) error {
	raw, err := protojson.Marshal(request)
	if err != nil {
		return err
	}
	var body any
	if err := json.Unmarshal(raw, &body); err != nil { // protojson spaces its output at random
		return err
	}
	raw, err = json.Marshal(body)
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	fmt.Fprintf(f.log, "%s %s\n", method, raw)
	return nil
}

var reviews = &adminpb.Object{ApiVersion: "networking.istio.io/v1", Kind: "VirtualService", Namespace: "shop", Name: "reviews", Version: 7,
	Json:   []byte(`{"apiVersion":"networking.istio.io/v1","kind":"VirtualService","metadata":{"name":"reviews","namespace":"shop","labels":{"a":"b"}},"spec":{"hosts":["reviews.shop.svc.clusterset.local","reviews"],"http":[{"timeout":"1s","retries":{"attempts":10000000000000001}}]}}`),
	Status: []byte(`{"conditions":[]}`)}

var ratings = &adminpb.Object{ApiVersion: "networking.istio.io/v1", Kind: "VirtualService", Namespace: "other", Name: "ratings", Version: 9,
	Json: []byte(`{"apiVersion":"networking.istio.io/v1","kind":"VirtualService","metadata":{"name":"ratings","namespace":"other"},"spec":{"hosts":["ratings"]}}`)}

func (f *fake) Apply(_ context.Context, request *adminpb.ApplyRequest) (*adminpb.ApplyResponse, error) {
	response := &adminpb.ApplyResponse{Applied: !request.GetDryRun()}
	for _, file := range request.GetFiles() {
		text := string(file.GetYaml())
		if strings.Contains(text, "weigth") {
			response.Applied = false
			response.Findings = append(response.Findings, &adminpb.Finding{Code: "ISM0102", Level: "error", Object: "VirtualService shop/reviews", Path: "spec.http[0].route[0].weigth",
				File: file.GetName(), Line: 11, Message: `unknown field "weigth"`, Fix: `did you mean "weight"?`})
		}
		if strings.Contains(text, "unused") {
			response.Findings = append(response.Findings, &adminpb.Finding{Code: "ISM0201", Level: "warning", Object: "DestinationRule shop/unused", File: file.GetName(), Line: 1, Message: "no route uses its subsets"})
		}
		if strings.Contains(text, "Deployment") {
			response.Findings = append(response.Findings, &adminpb.Finding{Code: "ISM0112", Level: "warning", Object: "Deployment shop/reviews", File: file.GetName(), Line: 1, Message: "it was left out"})
			return response, nil
		}
		if strings.Contains(text, "panic") {
			return nil, status.Error(codes.Internal, "the registry is read-only")
		}
	}
	if strings.HasSuffix(request.GetFiles()[0].GetName(), "shop/ratings") { // route set-weight, undo
		response.Objects, response.Outcomes = canary[:1], []string{"configured"}
		return response, nil
	}
	if strings.Contains(string(request.GetFiles()[0].GetYaml()), "as in version 11") { // route diff
		response.Objects, response.Outcomes = canary[1:2], []string{"configured"}
		return response, nil
	}
	if response.Applied || request.GetDryRun() && len(response.Findings) == 0 {
		response.Objects, response.Outcomes = []*adminpb.Object{reviews}, []string{"configured"}
	}
	return response, nil
}

func (f *fake) Get(ctx context.Context, request *adminpb.GetRequest) (*adminpb.GetResponse, error) {
	response := &adminpb.GetResponse{Revision: 9}
	if request.GetAtUnixMs() != 0 {
		response.Refused = 2
		if err := f.note("Config/Get", request); err != nil {
			return nil, err
		}
	}
	switch {
	case request.GetName() == "slow":
		<-ctx.Done()
		return nil, ctx.Err()
	case request.GetName() == "secret":
		return nil, status.Error(codes.PermissionDenied, "objects of kind Secret are not shown")
	case strings.HasSuffix(request.GetKind(), "Route") && request.GetName() != "":
		return nil, status.Errorf(codes.NotFound, "%s %s/%s does not exist", request.GetKind(), request.GetNamespace(), request.GetName())
	case request.GetKind() != "VirtualService":
		return response, nil
	}
	for _, o := range []*adminpb.Object{ratings, canary[0], reviews} {
		if (request.GetAllNamespaces() || o.GetNamespace() == request.GetNamespace()) && (request.GetName() == "" || request.GetName() == o.GetName()) {
			response.Objects = append(response.Objects, o)
		}
	}
	if request.GetName() != "" && len(response.Objects) == 0 {
		return nil, status.Errorf(codes.NotFound, "%s %s/%s does not exist", request.GetKind(), request.GetNamespace(), request.GetName())
	}
	return response, nil
}

func (f *fake) Watch(request *adminpb.WatchRequest, stream adminrpc.Config_WatchServer) error {
	deleted := &adminpb.Object{ApiVersion: reviews.GetApiVersion(), Kind: reviews.GetKind(), Namespace: reviews.GetNamespace(), Name: reviews.GetName()}
	for _, event := range []*adminpb.WatchEvent{
		{Type: adminpb.WatchEvent_PUT, Object: ratings, Revision: 9},
		{Type: adminpb.WatchEvent_SYNCED, Revision: 9},
		{Type: adminpb.WatchEvent_DELETE, Object: deleted, Revision: 10},
	} {
		if err := stream.Send(event); err != nil {
			return err
		}
	}
	if request.GetNamespace() == "forever" {
		<-stream.Context().Done()
		return stream.Context().Err()
	}
	return nil
}

func (f *fake) Delete(_ context.Context, request *adminpb.DeleteRequest) (*adminpb.DeleteResponse, error) {
	if request.GetName() != "reviews" {
		return nil, status.Errorf(codes.NotFound, "%s %s/%s does not exist", request.GetKind(), request.GetNamespace(), request.GetName())
	}
	return &adminpb.DeleteResponse{Findings: []*adminpb.Finding{{
		Code: "ISM0205", Level: "warning", Object: "VirtualService shop/canary", Path: "spec.http[0].route[0]",
		Message: "no subset v1", Fix: "define it in a DestinationRule",
	}}}, nil
}

func (f *fake) Analyze(context.Context, *adminpb.AnalyzeRequest) (*adminpb.AnalyzeResponse, error) {
	return &adminpb.AnalyzeResponse{Findings: []*adminpb.Finding{{
		Code: "ISM0208", Level: "warning", Object: "VirtualService shop/reviews", Path: "spec.http[1]", Message: "no request reaches this rule", Fix: "move it",
	}}}, nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func (f *fake) Status(context.Context, *adminpb.StatusRequest) (*adminpb.StatusResponse, error) {
	if exists(f.member) {
		return &adminpb.StatusResponse{Cluster: "north", Federation: "mesh.example.com", Role: "member", Ready: true, LeaveBurnsUntilUnix: 1707776000}, nil
	}
	status := &adminpb.StatusResponse{Cluster: "east", Federation: "mesh.example.com", Role: "authority", Region: "eu", Ready: true, DocumentTerm: 1, DocumentSeq: 4, Version: "v0.0.1", Gateways: []string{"192.0.2.10:15443"},
		Observing: &adminpb.Observing{Clusters: 2, PeriodMs: 5000, BytesPerSecond: 1234.4}}
	if metrics := filepath.Join(filepath.Dir(f.member), "metrics.sock"); exists(metrics) {
		status.MetricsSocket = metrics
	}
	return status, nil
}

var phases = []*adminpb.Phase{{Name: "root", Ms: 1.5}, {Name: "gateway", Ms: 40}}

func (f *fake) Init(_ context.Context, request *adminpb.InitRequest) (*adminpb.InitResponse, error) {
	response := &adminpb.InitResponse{RecoveryFile: "/var/lib/isthmus/recovery.age", Phases: phases}
	if request.GetPassphrase() == "" {
		response.Passphrase = "correct horse battery staple"
	}
	return response, nil
}

// fakeRestores holds nothing back.
type fakeRestores struct {
	adminrpc.UnimplementedRestoresServer
}

func (fakeRestores) ReviewRestore(context.Context, *adminrpc.ReviewRestoreRequest) (*adminrpc.ReviewRestoreResponse, error) {
	return &adminrpc.ReviewRestoreResponse{}, nil
}

func (f *fake) CreateToken(_ context.Context, request *adminpb.CreateTokenRequest) (*adminpb.CreateTokenResponse, error) {
	response := &adminpb.CreateTokenResponse{Token: "isth1.AAAA", Cluster: request.GetCluster(), ExpiresUnix: 1700000000 + request.GetTtlSeconds()}
	response.Region = request.GetRegion()
	return response, nil
}

func (f *fake) ListTokens(context.Context, *adminpb.ListTokensRequest) (*adminpb.ListTokensResponse, error) {
	return &adminpb.ListTokensResponse{Tokens: []*adminpb.TokenInfo{
		{Id: "0a1b", Cluster: "west", Namespaces: []string{"shop", "billing"}, ExpiresUnix: 1700000900, State: "open"},
		{Id: "2c3d", Cluster: "north", ExpiresUnix: 1700000000, State: "expired"},
	}}, nil
}

func (f *fake) RevokeToken(context.Context, *adminpb.RevokeTokenRequest) (*adminpb.RevokeTokenResponse, error) {
	return &adminpb.RevokeTokenResponse{Revoked: 2}, nil
}

func (f *fake) Join(_ context.Context, request *adminpb.JoinRequest) (*adminpb.JoinResponse, error) {
	if request.GetToken() == "isth1.old" {
		err := hint.Code(fmt.Errorf("join: the token for cluster %q expired 3 minutes ago", "west"), "token_expired")
		return nil, hint.Wrap(err, "make a new one on the authority: isthmus cluster token create west")
	}
	return &adminpb.JoinResponse{Cluster: "west", Federation: "mesh.example.com", Phases: phases, TotalMs: 41.5, Rejoined: request.GetToken() == "isth1.again"}, nil
}

func (f *fake) Leave(_ context.Context, request *adminpb.LeaveRequest) (*adminpb.LeaveResponse, error) {
	if request.GetLocal() {
		return &adminpb.LeaveResponse{}, nil
	}
	if _, err := os.Stat(f.member); err == nil {
		return &adminpb.LeaveResponse{BurntUntilUnix: 1707776001}, nil
	}
	err := errors.New("cluster \"east\" is the authority of the federation and cannot leave it")
	return nil, hint.Wrap(err, "let the other clusters leave, then delete this cluster's data")
}

func (f *fake) Members() *adminpb.ListClustersResponse {
	list, _ := f.ListClusters(context.Background(), nil)
	return list
}

func (f *fake) ListClusters(context.Context, *adminpb.ListClustersRequest) (*adminpb.ListClustersResponse, error) {
	return &adminpb.ListClustersResponse{Clusters: []*adminpb.Cluster{
		{Name: "east", Role: "authority", State: "ready", Gateways: []string{"192.0.2.10:15443"}, DocumentSeq: 4, Region: "eu", Self: true},
		{Name: "west", Role: "member", State: "ready", LastSeenSeconds: 0.42, RoundTripMs: 81.25, Gateways: []string{"192.0.2.20:15443", "192.0.2.21:15443"}, DocumentSeq: 4, Region: "us", Namespaces: []string{"shop"}, WireVersion: 2, Catalogue: &adminpb.Catalogue{Services: 9, HeardSecondsAgo: 0.5},
			PulseAgeSeconds: 12.5, Pulse: &observepb.Pulse{
				Services: &observepb.Pulse_Services{Well: 12, Unanswered: 1}, Proxies: &observepb.Pulse_Proxies{Synced: 20},
				Calls: &observepb.Pulse_Calls{Number: 300, Failed: 2, P99Ms: 40}, CertificateEnds: 20_000_000, RootEnds: 100_000_000,
			}},
		{Name: "a-very-long-name\x1b[31m", Role: "member", State: "dead", LastSeenSeconds: 4000, DocumentSeq: 3,
			Pulse: &observepb.Pulse{}, PulseAgeSeconds: 4000, PulseStale: true},
	}}, nil
}

func (f *fake) EvictCluster(_ context.Context, request *adminpb.EvictClusterRequest) (*adminpb.EvictClusterResponse, error) {
	if request.GetCluster() == "nosuch" {
		return nil, hint.Wrap(hint.Code(errors.New("no cluster of this name is a member"), "not_a_member"), "isthmus cluster list shows the members")
	}
	response := &adminpb.EvictClusterResponse{Seq: 5, BurntUntilUnix: 1707776000, RootIds: []string{"0123456789abcdef"}}
	if request.GetWaitMs() == 1000 {
		response.TrustedBy = []*adminpb.StillTrusting{{Cluster: "north"}, {Cluster: "east", Proxy: "shop/ratings-1"}}
	}
	return response, nil
}

func (f *fake) BlockCluster(_ context.Context, request *adminpb.BlockClusterRequest) (*adminpb.BlockClusterResponse, error) {
	if request.GetUnblock() {
		return &adminpb.BlockClusterResponse{}, nil
	}
	return &adminpb.BlockClusterResponse{Blocked: true, Warnings: []string{"east is the authority"}}, nil
}

func (f *fake) GrantNamespaces(_ context.Context, request *adminpb.GrantNamespacesRequest) (*adminpb.GrantNamespacesResponse, error) {
	if request.GetTakeBack() {
		return &adminpb.GrantNamespacesResponse{}, nil
	}
	return &adminpb.GrantNamespacesResponse{Namespaces: append([]string{"shop"}, request.GetNamespaces()...)}, nil
}

func (f *fake) ListServices(context.Context, *adminpb.ListServicesRequest) (*adminpb.ListServicesResponse, error) {
	return &adminpb.ListServicesResponse{Services: []*adminpb.Service{
		{Name: "payroll", Namespace: "hr", Host: "payroll.hr.svc.cluster.local", Vip: "240.240.0.9", Ports: []*adminpb.ServicePort{{Name: "http", Port: 8080, Protocol: "http"}}},
		{Name: "reviews", Namespace: "shop", Host: "reviews.shop.svc.clusterset.local", Vip: "240.240.0.10", Exported: true, Owner: "west",
			Ports: []*adminpb.ServicePort{{Name: "http", Port: 8080, Protocol: "http"}, {Name: "admin", Port: 9000, Protocol: "tcp"}},
			Clusters: []*adminpb.ServiceCluster{
				{Name: "north", Healthy: 2, Total: 2, Slots: 2, Localities: map[string]uint32{"eu/eu-c": 2}, AgeSeconds: 1.5},
				{Name: "west", Healthy: 3, Total: 4, Slots: 3, Localities: map[string]uint32{"us/us-a": 3}, AgeSeconds: 0.5},
				{Name: "south", Healthy: 1, Total: 1, Slots: 1, Localities: map[string]uint32{"ap/ap-a": 1}, AgeSeconds: 42, Unreachable: "dead", Routing: "demoted"},
			}},
	}}, nil
}

func (f *fake) ExportService(_ context.Context, request *adminpb.ExportServiceRequest) (*adminpb.ExportServiceResponse, error) {
	if request.GetNamespace() == "hr" {
		err := hint.Code(fmt.Errorf("export hr/payroll: namespace hr is not granted to cluster west"), "namespace_not_granted")
		return nil, hint.Wrap(err, "the authority grants namespaces: isthmus cluster token create west --namespaces shop,hr")
	}
	if request.GetName() == "big" {
		return &adminpb.ExportServiceResponse{Exported: true, Findings: []*adminpb.Finding{{Code: "export_reduced", Level: "warning", Object: "Service shop/big",
			Message: "other clusters use one slot a port and subset", Fix: "unexport services nobody calls"}}}, nil
	}
	if request.GetUnexport() && len(request.GetTo()) == 0 {
		return &adminpb.ExportServiceResponse{}, nil
	}
	return &adminpb.ExportServiceResponse{Exported: true, To: []string{"east", "north"}}, nil
}

func (f *fake) Explain(_ context.Context, request *adminpb.ExplainRequest) (*adminpb.ExplainResponse, error) {
	if request.GetHost() == "rating" {
		err := hint.Code(status.Error(codes.NotFound, "no name rating is known to shop/caller-eu-a"), "no_such_host")
		return nil, hint.Wrap(err, "did you mean ratings.shop.svc.cluster.local? isthmus service list shows the hosts")
	}
	for _, c := range request.GetChanges() {
		if c.GetText() == "moon:full" {
			err := hint.Code(status.Error(codes.InvalidArgument, `--if moon:full: there is no change "moon"`), "usage")
			return nil, hint.Wrap(err, "--if takes cluster:NAME=gone")
		}
	}
	if request.GetPort() == 81 {
		return &adminpb.ExplainResponse{From: "caller-eu-a.shop", Host: request.GetHost(), Port: 81, Path: "/", Verdict: "no-route", Steps: []*adminpb.ExplainStep{
			{Step: "listener", Decision: "reset", Reason: "reviews.shop.svc.clusterset.local has no port 81"}}}, nil
	}
	return &adminpb.ExplainResponse{From: "caller-eu-a.shop", Host: "reviews.shop.svc.clusterset.local", Port: 8080, Path: request.GetPath(), Verdict: "forwarded",
		Steps: []*adminpb.ExplainStep{
			{Step: "identity", Decision: "spiffe://east.mesh.example.com/ns/shop/sa/caller", Reason: "workload shop/caller-eu-a of cluster east"},
			{Step: "rule", Decision: "route shop/reviews[1]", Reason: "the first that matches", Object: "VirtualService shop/reviews", Path: "spec.http[1]", File: "canary.yaml", Line: 12,
				Rejected: []*adminpb.ExplainRejected{{Object: "VirtualService shop/reviews spec.http[0]", Reason: "header x-tester is missing"}}},
		},
		Shares: []*adminpb.ExplainShare{
			{Cluster: "north", Zone: "eu-c", Subset: "v1", Host: "reviews.shop.svc.clusterset.local", Predicted: 0.9, Measured: new(0.875), Endpoints: []*adminpb.ExplainEndpoint{
				{Name: "slot 0", Healthy: true, Weight: 1}, {Name: "slot 1", Excluded: "not ready"}, {Name: "slot 2", Healthy: true, Weight: 1, Priority: 1, Idle: "priority 1"}}},
			{Cluster: "west", Host: "reviews.shop.svc.clusterset.local", Predicted: 0.1, Endpoints: []*adminpb.ExplainEndpoint{{Name: "slot 0", Weight: 2, Priority: 1}}},
		}}, nil
}

func (f *fake) Forecast(_ context.Context, request *adminpb.ForecastRequest) (*adminpb.ForecastResponse, error) {
	if len(request.GetChanges()[0].GetYaml()) > 0 {
		return &adminpb.ForecastResponse{Access: &adminpb.AccessForecast{
			OnlyPolicies: true, DryRuns: []string{"AuthorizationPolicy shop/least"},
			Denials: []*adminpb.ForecastDenial{{
				Cluster: "west", Client: "plaintext", Destination: "shop/ratings", Calls: 60, Extent: "some",
				Reason: "requests that match shop/least:spec.rules[0]",
			}},
			Periods: []*adminpb.ForecastPeriod{{Cluster: "west", SpanMs: 90_400}},
			Notes:   []*adminpb.ForecastNote{{Cluster: "north", Namespace: "shop", Code: "hidden", Text: "Not checked."}},
		}}, nil
	}
	return &adminpb.ForecastResponse{Unserved: []string{"ledger.shop.svc.clusterset.local"}, Edges: []*adminpb.ForecastEdge{
		{Namespace: "shop", Workload: "web", Host: "reviews.shop.svc.clusterset.local", Cluster: "north", Before: 10}, {Namespace: "shop", Workload: "web", Host: "reviews.shop.svc.clusterset.local", Cluster: "west", After: 10},
		{Namespace: "shop", Workload: "web", Host: "ledger.shop.svc.clusterset.local", Before: 0, After: 1},
	}, Clusters: []*adminpb.ForecastCluster{{Name: "east", Before: 4, After: 4, Factor: new(1.0)}, {Name: "north", Before: 11}, {Name: "west", After: 10, Factor: new(2.5)}},
		Refused: []*adminpb.ForecastRefused{{Namespace: "shop", Workload: "web", Host: "ratings", Reason: "no rule lets it in"}}}, nil
}

func (f *fake) ListShares(ctx context.Context, request *adminpb.ListSharesRequest) (*adminpb.ListSharesResponse, error) {
	if request.GetName() != "reviews" {
		return &adminpb.ListSharesResponse{}, nil
	}
	answer, err := f.Explain(ctx, &adminpb.ExplainRequest{Path: "/"})
	return &adminpb.ListSharesResponse{Calls: []*adminpb.Shares{{Namespace: "shop", Workload: "caller", Host: answer.GetHost(), Number: 640, Answer: answer, Findings: []*adminpb.Finding{
		{Code: "ISM0319", Level: "warning", Object: "VirtualService shop/reviews", Message: "of 640 calls 20 % went to west, and 10 % should"}}}}}, err
}

func (f *fake) Authorize(_ context.Context, request *adminpb.AuthorizeRequest) (*adminpb.AuthorizeResponse, error) {
	caller := "spiffe://east.mesh.example.com/ns/" + request.GetNamespace() + "/sa/" + request.GetAccount()
	if request.GetAccount() == "thief" {
		return &adminpb.AuthorizeResponse{Object: "AuthorizationPolicy shop/thieves", Path: "spec.rules[0]", File: "p.yaml", Line: 7, Reason: "policy shop/thieves:spec.rules[0] denies " + caller,
			Caller: caller, Workload: "reviews-1.shop", Port: 8080}, nil
	}
	return &adminpb.AuthorizeResponse{Allowed: true, Reason: "the built-in check of the client's cluster allows " + caller, Caller: caller, Workload: "reviews-1.shop", Port: 8080}, nil
}

func (f *fake) ProxyStatus(context.Context, *adminpb.ProxyStatusRequest) (*adminpb.ProxyStatusResponse, error) {
	synced := &adminpb.ProxyType{Synced: true, Version: "a1"}
	return &adminpb.ProxyStatusResponse{Proxies: []*adminpb.Proxy{
		{Instance: "isthmus-system/gateway", Kind: "gateway", Version: "1.40.0", Connected: true, Clusters: synced, Listeners: synced, Routes: synced, Endpoints: synced, Secrets: synced},
		{Instance: "shop/reviews-v1-1", Kind: "sidecar", Version: "1.40.0", Clusters: synced, Listeners: &adminpb.ProxyType{Version: "b2"}, Routes: synced, Endpoints: synced, Secrets: synced,
			Nack: "listener outbound: duplicate\nfilter chain"},
	}}, nil
}

func (f *fake) Check(_ context.Context, request *adminpb.CheckRequest) (*adminpb.CheckResponse, error) {
	if at := request.GetAtUnixMs(); at != 0 {
		if at < 1766222100000 {
			return nil, status.Error(codes.OutOfRange, "nothing is known of then")
		}
		return &adminpb.CheckResponse{Checks: []*adminpb.Check{{Id: "state", Status: "ok", Message: "2 services"}}}, nil
	}
	return &adminpb.CheckResponse{Checks: []*adminpb.Check{
		{Id: "registry", Status: "ok", Message: "etcd answers in 1 ms"},
		{Id: "peers", Status: "warn", Message: "north was last seen 40 s ago", Hint: "isthmus cluster list"},
	}}, nil
}

// startFake serves a fake for the length of a test and returns its socket and its log of requests.
func startFake(t *testing.T, dir string) (socket, log string) {
	t.Helper()
	socket, log = filepath.Join(dir, "admin.sock"), filepath.Join(dir, "requests")
	if err := serveFake(socket, log, t.Cleanup); err != nil {
		t.Fatal(err)
	}
	return socket, log
}
