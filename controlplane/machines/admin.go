package machines

import (
	"cmp"
	"context"
	"encoding/hex"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc/codes"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/mesh/tunnels"
)

// maxTTL is the longest lifetime of a single-use token.
const maxTTL = 24 * time.Hour

// maxAddress limits the list of addresses in a token, in bytes: a machine reads no token of more than 4 KiB.
const maxAddress = 1024

// defaultAccounts are the service accounts of roles.
var defaultAccounts = map[mesh.ProxyKind]string{mesh.Sidecar: config.DefaultAccount, mesh.EastWest: "gateway", mesh.Ingress: "ingress"}

// CreateMachineToken implements adminrpc.MachinesServer.
func (s *Service) CreateMachineToken(ctx context.Context, r *adminpb.CreateMachineTokenRequest) (*adminpb.CreateMachineTokenResponse, error) {
	trust, err := s.trust(ctx)
	if err != nil {
		return nil, err
	}
	if s.config.State.Snapshot().Mesh.Stack() == ipstack.IPv6 {
		return nil, reject(codes.FailedPrecondition, "unsupported", "enroll the machine in a member cluster whose primary IP family is IPv4",
			"machines cannot join an IPv6 cluster, because their sidecars carry only IPv4")
	}
	limits, err := reuseOf(r)
	if err != nil {
		return nil, err
	}
	g, err := s.checkGrant(ctx, r.GetGrant())
	if err != nil {
		return nil, err
	}
	address, err := s.address(ctx, r.GetControlPlane())
	if err != nil {
		return nil, err
	}
	key, err := s.config.Store.serverKey()
	if err != nil {
		return nil, err
	}
	now := s.config.Now()
	made := &adminpb.MachineToken{
		Id: hex.EncodeToString(random(6)), Secret: random(secretBytes), Cluster: string(trust.Self), ControlPlane: address, ServerKey: key, Grant: g.proto(),
	}
	if g.Role == mesh.EastWest {
		made.GatewayPorts = gatewayPorts(trust)
	}
	t := token{grant: g, Secret: hashOf(made.Secret), Expires: time.Unix(now.Unix()+r.GetTtlSeconds(), 0).UTC(), reuse: limits}
	t.Creator = audit.UserFrom(ctx).Credential
	if t.MaxMachines > 0 {
		t.Created = now.UTC().Truncate(time.Second)
	}
	err = s.config.Store.update(now, func(next *state) error {
		if err := next.addToken(made.Id, t, now); err != nil {
			return err
		}
		return s.record(ctx, auditTokenCreated, made.Id, g)
	})
	if err != nil {
		return nil, err
	}
	return &adminpb.CreateMachineTokenResponse{Token: made, ExpiresUnix: t.Expires.Unix(), MaxMachines: uint32(t.MaxMachines)}, nil
}

// checkGrant fills in defaults, and rejects an identity that no proxy could have.
func (s *Service) checkGrant(ctx context.Context, r *adminpb.MachineGrant) (grant, error) {
	g := grant{Role: cmp.Or(mesh.ProxyKind(r.GetRole()), mesh.Sidecar), Namespace: r.GetNamespace(), Account: r.GetServiceAccount(), Group: r.GetGroup()}
	if role := mesh.GatewayRole(g.Role); role == mesh.IngressRole || role == mesh.EgressRole {
		g.Role, g.GatewayRole = mesh.Ingress, role
	}
	sidecar := g.Role == mesh.Sidecar
	if sidecar {
		g.Namespace = cmp.Or(g.Namespace, "default")
	}
	g.Namespace = cmp.Or(g.Namespace, mesh.SystemNamespace)
	invalid := func(format string, args ...any) (grant, error) {
		return grant{}, reject(codes.InvalidArgument, "usage", "", format, args...)
	}
	switch {
	case defaultAccounts[g.Role] == "":
		return invalid("unknown role %.40q: use sidecar, gateway, ingress or egress", g.Role)
	case !mesh.IsLabel(g.Namespace):
		return invalid("namespace %.80q is not a DNS-1123 label", g.Namespace)
	case sidecar == (g.Namespace == mesh.SystemNamespace):
		return invalid("role %s cannot be used in namespace %s: gateways run in %s, and sidecars elsewhere", g.role(), g.Namespace, mesh.SystemNamespace)
	case g.Account != "" && !mesh.IsSubdomain(g.Account):
		return invalid("service account %.80q is not a DNS-1123 name", g.Account)
	case g.Group != "" && !mesh.IsObjectName(g.Group):
		return invalid("WorkloadGroup %.80q is not a DNS-1123 name", g.Group)
	}
	if err := s.config.CheckRole(mesh.ProxyKind(g.role())); err != nil {
		return grant{}, err
	}
	group, err := s.group(ctx, g)
	if err == nil && g.Group != "" && g.GatewayRole == mesh.EgressRole && roleOf(group.Labels) != mesh.EgressRole {
		return invalid("WorkloadGroup %s/%s describes an ingress gateway: give it the label istio: egressgateway", g.Namespace, g.Group)
	}
	g.Account = cmp.Or(g.Account, group.Account, string(g.GatewayRole), defaultAccounts[g.Role])
	return g, err
}

// address returns where machines reach this control plane.
func (s *Service) address(ctx context.Context, given string) (string, error) {
	if given == "" {
		return s.config.Address(ctx)
	}
	at, err := transport.Parse(given)
	if err != nil || len(at.Endpoints()) == 0 {
		return "", reject(codes.InvalidArgument, "usage", "use HOST:PORT, or several with commas, for example 192.0.2.10:15012,192.0.2.11:15012",
			"invalid control plane address %.300q", given)
	}
	if len(given) > maxAddress {
		return "", reject(codes.InvalidArgument, "usage", "use one DNS name for all replicas", "the control plane address is longer than %d bytes", maxAddress)
	}
	return at.String(), nil
}

func gatewayPorts(t *mesh.Trust) []uint32 {
	if self, ok := t.Member(t.Self); ok {
		return tunnels.OwnPorts(self, translate.GatewayPort)
	}
	return []uint32{translate.GatewayPort}
}

// ListMachineTokens implements adminrpc.MachinesServer.
func (s *Service) ListMachineTokens(context.Context, *adminpb.ListMachineTokensRequest) (*adminpb.ListMachineTokensResponse, error) {
	now, response := s.config.Now(), &adminpb.ListMachineTokensResponse{}
	current := s.config.Store.current.Load().clone(now)
	used := current.machinesByToken()
	for id, t := range current.Tokens {
		response.Tokens = append(response.Tokens, &adminpb.MachineTokenInfo{
			Id: id, Grant: t.proto(), ExpiresUnix: t.Expires.Unix(), State: t.state(now), Machine: t.UsedBy,
			MaxMachines: uint32(t.MaxMachines), Machines: uint32(used[id]),
		})
	}
	slices.SortFunc(response.Tokens, func(a, b *adminpb.MachineTokenInfo) int {
		return cmp.Or(cmp.Compare(a.ExpiresUnix, b.ExpiresUnix), cmp.Compare(a.Id, b.Id))
	})
	return response, nil
}

// TokenCreators returns the credential that created each open token, by the token's ID.
func (s *Service) TokenCreators() map[string]string {
	creators := map[string]string{}
	for id, t := range s.config.Store.current.Load().Tokens {
		if t.state(s.config.Now()) == stateOpen {
			creators[id] = t.Creator
		}
	}
	return creators
}

// RevokeMachineToken implements adminrpc.MachinesServer.
func (s *Service) RevokeMachineToken(ctx context.Context, r *adminpb.RevokeMachineTokenRequest) (*adminpb.RevokeMachineTokenResponse, error) {
	return &adminpb.RevokeMachineTokenResponse{}, s.config.Store.update(s.config.Now(), func(next *state) error {
		t, ok := next.Tokens[r.GetId()]
		switch {
		case !ok:
			return reject(codes.NotFound, "not_found", "list the tokens' IDs with: isthmus machine token list", "no enrollment token has the ID %.12q", r.GetId())
		case t.UsedBy != "":
			return reject(codes.FailedPrecondition, "token_used", "revoke the machine instead: isthmus machine revoke "+t.UsedBy,
				"enrollment token %s was already used by machine %s", r.GetId(), t.UsedBy)
		}
		t.Revoked = true
		next.Tokens[r.GetId()] = t
		return s.record(ctx, auditTokenRevoked, r.GetId(), t.grant)
	})
}

// ListMachines implements adminrpc.MachinesServer.
func (s *Service) ListMachines(ctx context.Context, _ *adminpb.ListMachinesRequest) (*adminpb.ListMachinesResponse, error) {
	response, machines := &adminpb.ListMachinesResponse{}, s.config.Store.current.Load().Machines
	if len(machines) == 0 {
		return response, nil
	}
	entries, err := s.entries(ctx)
	if err != nil {
		return nil, err
	}
	problems := s.currentProblems()
	for _, name := range slices.Sorted(maps.Keys(machines)) {
		response.Machines = append(response.Machines, s.view(name, machines[name], entries[name], problems))
	}
	return response, nil
}

// RevokeMachine implements adminrpc.MachinesServer. Unlike a machine that leaves or expires, a revoked one cannot return
// with its reusable token. The token stays open, because the rest of an autoscaling group depends on it.
func (s *Service) RevokeMachine(ctx context.Context, r *adminpb.RevokeMachineRequest) (*adminpb.RevokeMachineResponse, error) {
	var open string
	err := s.config.Store.update(s.config.Now(), func(next *state) error {
		id := next.Machines[r.GetName()].Token
		if t := next.Tokens[id]; t.state(s.config.Now()) == stateOpen {
			t.Barred = slices.Concat(t.Barred[max(0, len(t.Barred)+1-maxBarred):], []string{r.GetName()})
			next.Tokens[id], open = t, id
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	response, err := s.revoke(ctx, r.GetName())
	if err == nil {
		response.OpenToken = open
	}
	return response, err
}
