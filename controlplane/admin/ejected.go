package admin

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"strconv"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/controlplane/explain"
	"isthmus.dev/isthmus/controlplane/explain/forecast"
	"isthmus.dev/isthmus/mesh"
)

const (
	// askEnvoy bounds how long an answer waits for a sidecar.
	askEnvoy = time.Second
	// largestHosts bounds what an Envoy says of its endpoints, in bytes: some 100,000 of them.
	largestHosts = 64 << 20
)

// ejected says of which endpoints the caller's own Envoy keeps calls away, because they answered badly. Nobody else knows, and it is only
// asked where calls go elsewhere than they should. One that does not answer leaves the reasons as they are.
func (s *meshServer) ejected(ctx context.Context, a *explain.Answer, out *adminpb.ExplainResponse) {
	apart := func(share *adminpb.ExplainShare) bool {
		return !share.GetChosen() && share.Measured != nil && math.Abs(share.GetMeasured()-share.GetPredicted()) > forecast.MostApart
	}
	if s.config.Inspect == nil || !slices.ContainsFunc(out.GetShares(), apart) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, askEnvoy)
	defer cancel()
	var page bytes.Buffer
	err := s.config.Inspect(ctx, mesh.ProxyID{Kind: mesh.Sidecar, Namespace: a.From.Namespace, Instance: a.From.Name}, &workloadpb.Question{Subject: workloadpb.Subject_SUBJECT_HOSTS}, func(part []byte) error {
		if page.Len()+len(part) > largestHosts {
			return errors.New("the response is too large")
		}
		page.Write(part)
		return nil
	})
	if err != nil {
		return
	}
	left, err := readEjected(&page)
	if err != nil {
		return
	}
	for i, share := range a.Shares {
		for j, e := range share.Endpoints {
			if e.Known != "" && left[e.Known] {
				out.Shares[i].Endpoints[j].Idle = "ejected by the client's outlier detection"
			}
		}
	}
}

// readEjected finds those endpoints in an Envoy's page /clusters, which is zipped, by cluster and address.
func readEjected(zipped io.Reader) (map[string]bool, error) {
	z, err := gzip.NewReader(zipped)
	if err != nil {
		return nil, fmt.Errorf("read Envoy's endpoints: %w", err)
	}
	var page struct {
		Clusters []struct {
			Name  string
			Hosts []struct {
				Address struct {
					Socket struct {
						Address string
						Port    uint16 `json:"port_value"`
					} `json:"socket_address"`
					Internal struct {
						ID string `json:"endpoint_id"`
					} `json:"envoy_internal_address"`
				}
				Health struct {
					Ejected bool `json:"failed_outlier_check"`
				} `json:"health_status"`
			} `json:"host_statuses"`
		} `json:"cluster_statuses"`
	}
	if err := json.NewDecoder(io.LimitReader(z, largestHosts)).Decode(&page); err != nil {
		return nil, fmt.Errorf("read Envoy's endpoints: %w", err)
	}
	out := map[string]bool{}
	for _, c := range page.Clusters {
		for _, h := range c.Hosts {
			if !h.Health.Ejected {
				continue
			}
			at := h.Address.Internal.ID
			if at == "" {
				at = net.JoinHostPort(h.Address.Socket.Address, strconv.Itoa(int(h.Address.Socket.Port)))
			}
			out[c.Name+" "+at] = true
		}
	}
	return out, nil
}
