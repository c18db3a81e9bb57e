package kubelist

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"isthmus.dev/isthmus/cli/command"
)

// Raw returns a function that writes the API server's response to a GET request, as kubectl get --raw does.
// Its error for status 404 is fs.ErrNotExist.
func Raw(at command.Kubernetes) (func(ctx context.Context, pathAndQuery string, w io.Writer) error, error) {
	connection, err := connectionTo(at)
	if err != nil {
		return nil, err
	}
	server, _, err := rest.DefaultServerUrlFor(connection)
	if err != nil {
		return nil, fmt.Errorf("find the API server: %w", err)
	}
	client, err := rest.HTTPClientFor(connection)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", connection.Host, err)
	}
	return func(ctx context.Context, pathAndQuery string, w io.Writer) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(server.String(), "/")+pathAndQuery, nil)
		if err != nil {
			return err
		}
		response, err := client.Do(request)
		if err != nil {
			return err
		}
		return errors.Join(copyResponse(w, response), response.Body.Close())
	}, nil
}

func connectionTo(at command.Kubernetes) (*rest.Config, error) {
	rules := clientcmd.NewDefaultClientConfigLoadingRules()
	rules.ExplicitPath = at.Kubeconfig
	overrides := &clientcmd.ConfigOverrides{CurrentContext: at.Context}
	connection, err := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(rules, overrides).ClientConfig()
	if err != nil {
		return nil, fmt.Errorf("find the API server: %w", err)
	}
	connection.UserAgent = "isthmus"
	return connection, nil
}

func copyResponse(w io.Writer, response *http.Response) error {
	switch response.StatusCode {
	case http.StatusOK:
		_, err := io.Copy(w, response.Body)
		return err
	case http.StatusNotFound:
		return fmt.Errorf("the API server responded with %s: %w", response.Status, fs.ErrNotExist)
	}
	var status struct{ Message string }
	_ = json.NewDecoder(io.LimitReader(response.Body, 64<<10)).Decode(&status) // a proxy in between may send anything
	return errors.New(cmp.Or(status.Message, "the API server responded with "+response.Status))
}
