package identity

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/incluster"
	"isthmus.dev/isthmus/mesh"
)

// maxRoot bounds the ConfigMap, in bytes.
const maxRoot = 2 << 20

// askAPIServer reads the ConfigMap isthmus-root of the pod's namespace, which says by whom the control plane is known. So does a gateway: it runs
// before there is any, and what the kubelet puts into its pod is up to a minute old.
func askAPIServer(ctx context.Context) (*workloadpb.Token, error) {
	ctx, cancel := context.WithTimeout(ctx, issueTimeout)
	defer cancel()
	client := incluster.New()
	defer client.HTTP.CloseIdleConnections()
	response, err := client.Get(ctx, "/api/v1/namespaces/"+incluster.Namespace()+"/configmaps/"+mesh.RootMap)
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
	return &workloadpb.Token{AnchorPem: []byte(answer.Data[mesh.AnchorsKey]), ControlPlane: answer.Data[mesh.ControlPlaneKey]}, nil
}
