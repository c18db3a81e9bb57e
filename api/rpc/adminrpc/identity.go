package adminrpc

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// Metadata keys of an Identity. Control planes of earlier releases ignore them.
const (
	userKey  = "isthmus-user-bin"
	tokenKey = "isthmus-admin-token"
)

// Identity is what a client on Kubernetes sends with a privileged RPC. Either field may be empty.
type Identity struct {
	// User is the client's Kubernetes user name. The control plane cannot verify it.
	User string
	// Token is a short-lived token of the admin ServiceAccount. It proves that the client may request such tokens.
	Token string
}

// unprivileged are the RPCs that leave membership, trust and credentials unchanged. On Kubernetes, the client itself
// writes the objects of Apply, Delete, ExportService and SetServiceDrained, so the API server authorizes those.
var unprivileged = map[string]bool{
	Config_Apply_FullMethodName: true, Config_Delete_FullMethodName: true, Config_Get_FullMethodName: true,
	Config_Watch_FullMethodName: true, Config_History_FullMethodName: true, Config_Analyze_FullMethodName: true,

	Federation_Status_FullMethodName: true, Federation_ListTokens_FullMethodName: true, Federation_ListClusters_FullMethodName: true,

	Mesh_ListServices_FullMethodName: true, Mesh_ListRoutes_FullMethodName: true, Mesh_ExportService_FullMethodName: true,
	Mesh_ProxyStatus_FullMethodName: true, Mesh_InspectProxy_FullMethodName: true, Mesh_Explain_FullMethodName: true,
	Mesh_Authorize_FullMethodName: true, Mesh_Forecast_FullMethodName: true, Mesh_ListShares_FullMethodName: true,
	Mesh_Stat_FullMethodName: true, Mesh_Edges_FullMethodName: true, Mesh_ListTraces_FullMethodName: true,
	Mesh_GetTrace_FullMethodName: true, Mesh_Tap_FullMethodName: true, Mesh_Query_FullMethodName: true,
	Mesh_ListMetrics_FullMethodName: true, Mesh_Events_FullMethodName: true, Mesh_Check_FullMethodName: true,
	Mesh_Past_FullMethodName: true, Mesh_Compare_FullMethodName: true, Mesh_PreviewRoute_FullMethodName: true,

	Trust_TrustStatus_FullMethodName: true, Trust_VerifyTrust_FullMethodName: true, Trust_Audit_FullMethodName: true,
	Trust_TrustBundle_FullMethodName: true, Trust_ListLinks_FullMethodName: true,

	Secrets_ListSecrets_FullMethodName: true, Observers_ListCredentials_FullMethodName: true, Program_LogLevels_FullMethodName: true,

	Drain_DrainStatus_FullMethodName: true, Drain_ServiceDrainStatus_FullMethodName: true, Drain_SetServiceDrained_FullMethodName: true,

	Inspection_ServiceAccess_FullMethodName: true, Inspection_ListWorkloads_FullMethodName: true,
	Inspection_ListGatewayObjects_FullMethodName: true, Inspection_Describe_FullMethodName: true,
	Inspection_ServiceChanges_FullMethodName: true,

	Machines_ListMachines_FullMethodName: true, Machines_ListMachineTokens_FullMethodName: true,

	"/grpc.health.v1.Health/Check": true, "/grpc.health.v1.Health/List": true, "/grpc.health.v1.Health/Watch": true,
}

// Privileged reports whether an RPC may change membership, trust or credentials. A new RPC is privileged by default.
func Privileged(fullMethod string) bool { return !unprivileged[fullMethod] }

// Identifying makes a connection send an Identity with each privileged RPC. All of those are unary.
func Identifying(identify func(context.Context) Identity) grpc.DialOption {
	return grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, request, response any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
		if Privileged(method) {
			id := identify(ctx)
			ctx = metadata.AppendToOutgoingContext(ctx, userKey, id.User, tokenKey, id.Token)
		}
		return invoke(ctx, method, request, response, conn, options...)
	})
}

// IdentityFrom returns what the client of an incoming RPC sent.
func IdentityFrom(ctx context.Context) Identity {
	first := func(key string) string {
		if values := metadata.ValueFromIncomingContext(ctx, key); len(values) > 0 {
			return values[0]
		}
		return ""
	}
	return Identity{User: first(userKey), Token: first(tokenKey)}
}
