package apiserver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	_ "k8s.io/client-go/plugin/pkg/client/auth/oidc" // kubeconfig files with auth-provider: oidc
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"isthmus.dev/isthmus/internal/hint"
)

// Config says which API server is asked, and as whom, as kubectl does
// (https://kubernetes.io/docs/concepts/configuration/organize-cluster-access-kubeconfig/).
type Config struct {
	Kubeconfig string // a file; empty: those of $KUBECONFIG, else ~/.kube/config
	Context    string // empty: the present one of the file
	// Inside says that this process runs in the cluster and asks as its pod's account.
	Inside bool
}

// connect reads the file. Nothing is asked yet.
func (c Config) connect() (*rest.Config, error) {
	if c.Inside {
		connection, err := rest.InClusterConfig()
		if err != nil {
			return nil, hint.Wrap(fmt.Errorf("find the API server: %w", err), "--kubernetes works only inside a Kubernetes pod; omit it elsewhere")
		}
		connection.UserAgent, connection.QPS = "isthmus-controlplane", -1
		connection.DisableCompression = true // inside a cluster, gzip costs both ends more than it saves
		return connection, nil
	}
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.ExplicitPath = c.Kubeconfig
	connection, err := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, &clientcmd.ConfigOverrides{CurrentContext: c.Context}).ClientConfig()
	if err != nil {
		return nil, hint.Wrap(hint.Code(fmt.Errorf("find the API server: %w", err), "usage"),
			"list the contexts with kubectl config get-contexts; select one with --context, and its file with --kubeconfig")
	}
	connection.UserAgent, connection.WarningHandlerWithContext = "isthmus", otherWarnings{}
	connection.QPS = -1 // the server says itself when it is too much
	return connection, nil
}

// Explain gives an answer of the API server, or the lack of one, its kind and what to do about it.
func (c *Client) Explain(err error, doing string) error {
	err = fmt.Errorf("%s at %s: %w", doing, c.Connection.Host, err)
	var network net.Error
	switch {
	case apierrors.IsUnauthorized(err):
		return hint.Wrap(hint.Code(err, "not_allowed"), "the API server rejected your credentials; log in again, as for kubectl")
	case apierrors.IsForbidden(err):
		return hint.Wrap(hint.Code(err, "not_allowed"), "ask an administrator for the RBAC permission that this error names")
	case errors.Is(err, context.DeadlineExceeded), apierrors.IsTimeout(err):
		return hint.Wrap(hint.Code(err, "timeout"), "increase --timeout")
	case apierrors.HasStatusCause(err, metav1.CauseTypeUnexpectedServerResponse) && apierrors.IsNotFound(err):
		return hint.Wrap(hint.Code(err, "no_definition"), "the CRD for this kind is not installed; install it with isthmus install")
	case errors.As(err, &network):
		return hint.Wrap(hint.Code(err, "unreachable"), "check that kubectl version can reach the API server")
	}
	return err
}

// otherWarnings logs the API server's warnings except those of our own webhook: commands print these findings themselves.
type otherWarnings struct{}

// HandleWarningHeaderWithContext implements rest.WarningHandlerWithContext.
func (otherWarnings) HandleWarningHeaderWithContext(ctx context.Context, code int, agent, text string) {
	if !strings.HasPrefix(text, "isthmus: ") {
		rest.WarningLogger{}.HandleWarningHeaderWithContext(ctx, code, agent, text)
	}
}
