package kube

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/gorilla/websocket"
	"k8s.io/client-go/tools/portforward"
)

// A team reaches the admin API by a WebSocket through the API server's proxy to the webhook's Service. It proves its access to each
// namespace with a token of a ServiceAccount there. docs/design/kubernetes.md has the reasons.
const (
	// TeamService is the name of that Service's port, in the proxy's URL and in RBAC.
	TeamService = "https:isthmus-webhook:443"
	// TeamPath is the path of the WebSocket, and TeamProtocol its subprotocol.
	TeamPath, TeamProtocol = "/teams", "admin.isthmus.dev"
	// TeamHeader has the tokens, separated by spaces.
	TeamHeader = "Isthmus-Team-Tokens"
	// MaxTeamTokens limits the namespaces of one connection, and so the size of that header.
	MaxTeamTokens = 24
	// ViewerAccount is the ServiceAccount without permissions whose tokens the ClusterRole isthmus-view may request.
	ViewerAccount = "isthmus-viewer"

	teamAudience = "teams.isthmus.dev"
)

// TeamAccounts returns the ServiceAccounts whose tokens prove access to their namespace. Every namespace has the first.
func TeamAccounts() []string { return []string{"default", ViewerAccount} }

// TeamToken requests a token of one of [TeamAccounts], which only the control plane accepts.
func (c *Client) TeamToken(ctx context.Context, namespace, account string) (string, error) {
	return c.requestToken(ctx, namespace, account, teamAudience)
}

// ReviewTeam verifies a token from [Client.TeamToken], and returns its namespace and expiry. A rejected one is [ErrToken].
func (c *Client) ReviewTeam(ctx context.Context, token string) (namespace string, expires time.Time, err error) {
	// The requester chooses the lifetime, and a long one would outlast the removal of their RoleBinding.
	var claims struct{ Iat, Exp int64 }
	_, rest, _ := strings.Cut(token, ".")
	encoded, _, _ := strings.Cut(rest, ".")
	payload, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil || json.Unmarshal(payload, &claims) != nil || claims.Exp == 0 || claims.Exp-claims.Iat > tokenSeconds {
		return "", time.Time{}, fmt.Errorf("%w: it must expire within %d seconds", ErrToken, tokenSeconds)
	}
	user, err := c.reviewToken(ctx, token, teamAudience) // this verifies those claims
	if err != nil {
		return "", time.Time{}, err
	}
	namespace, account := accountOf(user)
	if !slices.Contains(TeamAccounts(), account) || user.Extra[podName] != nil {
		err = errors.New("it must belong to ServiceAccount " + strings.Join(TeamAccounts(), " or ") + ", and to no pod")
		return "", time.Time{}, fmt.Errorf("%w: %w", ErrToken, err)
	}
	return namespace, time.Unix(claims.Exp, 0), nil
}

// TeamConn turns either end of a team's WebSocket into a connection for gRPC, with the given remote address.
func TeamConn(socket *websocket.Conn, remote net.Addr) net.Conn {
	return teamConn{portforward.NewTunnelingConnection("team", socket), remote}
}

type teamConn struct {
	net.Conn
	remote net.Addr
}

func (c teamConn) RemoteAddr() net.Addr { return c.remote }

// SetWriteDeadline does nothing: gRPC calls it during a write, which a WebSocket does not allow.
func (teamConn) SetWriteDeadline(time.Time) error { return nil }
