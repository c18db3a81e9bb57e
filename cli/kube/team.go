package kube

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/transport/websocket"
	"k8s.io/streaming/pkg/httpstream"

	registry "isthmus.dev/isthmus/discovery/kube"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

const (
	// maxListedNamespaces limits the search for a team's namespaces, which takes two requests for each.
	maxListedNamespaces = 500
	reviewsAtOnce       = 16
)

// ListNamespaces returns the names of the cluster's namespaces, or none if the user may not list them.
func (c *Client) ListNamespaces(ctx context.Context) (names []string) {
	namespaces := c.server.Metadata.Resource(corev1.SchemeGroupVersion.WithResource("namespaces"))
	if list, err := namespaces.List(ctx, metav1.ListOptions{Limit: maxListedNamespaces}); err == nil {
		for _, item := range list.Items {
			names = append(names, item.Name)
		}
	}
	return names
}

// TeamNamespaces returns those of the candidates for which the user may request a team's token, in order.
func (c *Client) TeamNamespaces(ctx context.Context, candidates []string) ([]string, error) {
	allowed := make([]string, len(candidates))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(reviewsAtOnce)
	for i, namespace := range candidates {
		group.Go(func() error {
			account, err := c.teamAccount(ctx, namespace)
			if account != "" && !slices.Contains(candidates[:i], namespace) {
				allowed[i] = namespace
			}
			return err
		})
	}
	err := group.Wait()
	allowed = slices.DeleteFunc(allowed, func(name string) bool { return name == "" })
	return allowed[:min(len(allowed), registry.MaxTeamTokens)], err
}

// teamAccount returns the first of [registry.TeamAccounts] whose tokens the user may request, or "". It asks instead of trying,
// because denied token requests would look like an attack in the audit log.
func (c *Client) teamAccount(ctx context.Context, namespace string) (string, error) {
	for _, account := range registry.TeamAccounts() {
		request := map[string]any{"verb": "create", "resource": "serviceaccounts", "subresource": "token", "name": account}
		if ok, err := c.may(ctx, namespace, request); ok || err != nil {
			return account, err
		}
	}
	return "", nil
}

// DialTeam connects to the admin API with new tokens for some namespaces. The control plane reveals no others.
func (c *Client) DialTeam(ctx context.Context, namespaces []string) (net.Conn, error) {
	var tokens []string
	for _, namespace := range namespaces {
		token, err := c.teamToken(ctx, namespace)
		if err != nil {
			return nil, err
		}
		tokens = append(tokens, token)
	}
	const doing = "connect to the control plane with namespace permissions"
	for late := time.Now().Add(registry.SuccessionWithin); ; {
		conn, err := c.dialTeam(ctx, tokens)
		upgrade, refused := errors.AsType[*httpstream.UpgradeFailureError](err)
		switch {
		case err == nil:
			return conn, nil
		case !refused:
			return nil, c.server.Explain(err, doing)
		case apierrors.IsForbidden(upgrade.Cause):
			return nil, hint.Wrap(c.server.Explain(upgrade.Cause, doing),
				"ask an administrator to upgrade Isthmus, or to add your group to the Helm value teams.groups")
		case !apierrors.IsServiceUnavailable(upgrade.Cause) || time.Now().After(late) || !backoff.Sleep(ctx, 500*time.Millisecond):
			return nil, hint.Wrap(hint.Code(c.server.Explain(upgrade.Cause, doing), "unreachable"), "ask an administrator to run isthmus check")
		}
	}
}

func (c *Client) teamToken(ctx context.Context, namespace string) (string, error) {
	account, err := c.teamAccount(ctx, namespace)
	if err != nil {
		return "", err
	}
	if account == "" {
		err = hint.Code(fmt.Errorf("you may not request a token of ServiceAccount %s/%s", namespace, registry.ViewerAccount), "not_allowed")
		return "", hint.Wrapf(err, "ask an administrator to bind you to the ClusterRole isthmus-view or isthmus-edit in namespace %s", namespace)
	}
	token, err := c.registry.TeamToken(ctx, namespace, account)
	if apierrors.IsNotFound(err) {
		err = hint.Code(fmt.Errorf("ServiceAccount %s/%s does not exist", namespace, account), "not_allowed")
		return "", hint.Wrapf(err, "ask an administrator of that namespace to run: kubectl -n %s create serviceaccount %s", namespace, account)
	} else if err != nil {
		return "", c.server.Explain(err, "request a token for namespace "+namespace)
	}
	return token, nil
}

func (c *Client) dialTeam(ctx context.Context, tokens []string) (net.Conn, error) {
	transport, holder, err := websocket.RoundTripperFor(c.server.Connection)
	if err != nil {
		return nil, err
	}
	service := c.server.Core().Get().Namespace(mesh.SystemNamespace).Resource("services").Name(registry.TeamService)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, service.SubResource("proxy").Suffix(registry.TeamPath).URL().String(), nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set(registry.TeamHeader, strings.Join(tokens, " "))
	socket, err := websocket.Negotiate(transport, holder, request, registry.TeamProtocol)
	if err != nil {
		return nil, err
	}
	return registry.TeamConn(socket, socket.RemoteAddr()), nil
}
