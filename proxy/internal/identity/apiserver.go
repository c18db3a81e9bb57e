package identity

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"isthmus.dev/isthmus/api/workload"
	"isthmus.dev/isthmus/mesh"
)

// accountDir is where a pod has its account's token for the API server, and by whom that is known
// (https://kubernetes.io/docs/tasks/run-application/access-api-from-pod/).
const accountDir = "/var/run/secrets/kubernetes.io/serviceaccount"

// maxRoot bounds the ConfigMap, in bytes.
const maxRoot = 2 << 20

// askAPIServer reads the ConfigMap isthmus-root of the pod's namespace, which says by whom the control plane is known. So does a gateway: it runs
// before there is any, and what the kubelet puts into its pod is up to a minute old.
func askAPIServer(ctx context.Context) (*workload.Token, error) {
	read := func(name string) (string, error) {
		text, err := os.ReadFile(filepath.Join(accountDir, name))
		return strings.TrimSpace(string(text)), err
	}
	var files [3]string
	for i, name := range []string{"ca.crt", "token", "namespace"} {
		var err error
		if files[i], err = read(name); err != nil {
			return nil, fmt.Errorf("get the control plane's root CA from the API server: %w", err)
		}
	}
	authorities := x509.NewCertPool()
	authorities.AppendCertsFromPEM([]byte(files[0]))
	at := net.JoinHostPort(os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT"))
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+at+"/api/v1/namespaces/"+files[2]+"/configmaps/"+mesh.RootMap, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+files[1])
	client := http.Client{Timeout: issueTimeout, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: authorities, MinVersion: tls.VersionTLS12}}}
	response, err := client.Do(request)
	if err != nil {
		return nil, fmt.Errorf("get the control plane's root CA from the API server: %w", err)
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusNotFound {
		return nil, fmt.Errorf("the control plane has not joined a federation yet")
	}
	var answer struct{ Data map[string]string }
	if err := json.NewDecoder(io.LimitReader(response.Body, maxRoot)).Decode(&answer); err != nil || response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("get the control plane's root CA from the API server: %s", response.Status)
	}
	return &workload.Token{AnchorPem: []byte(answer.Data[mesh.AnchorsKey]), ControlPlane: answer.Data[mesh.ControlPlaneKey]}, nil
}
