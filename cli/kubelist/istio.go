package kubelist

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/metadata"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/mesh"
)

// IstioConfiguration reads Istio's meshConfigs and root certificate, and what they are compared to. named is the argument of
// [istio.Namespaces]. Failures are part of the result.
func (c Client) IstioConfiguration(ctx context.Context, named []string) (out istio.Configuration) {
	own := istio.Namespaces(named)
	maps, err := c.istioMaps(ctx, metav1.NamespaceAll)
	out.Unlisted = err
	if apierrors.IsForbidden(err) {
		for _, namespace := range own {
			more, _ := c.istioMaps(ctx, namespace) // Unlisted is set already
			maps = append(maps, more...)
		}
	}
	read := func(s *istio.Source, key string) (found bool) {
		var data map[string]string
		data, s.Err = c.ConfigMap(ctx, s.Namespace, s.Name)
		s.Text, found = data[key]
		return found || s.Err != nil
	}
	for _, m := range maps {
		s := istio.Source{Kind: "ConfigMap", Namespace: m.Namespace, Name: m.Name}
		switch {
		case s.Name == istio.RootMap:
			out.Roots = append(out.Roots, s)
		case !slices.Contains(own, s.Namespace):
			if s.Name == "istio" || m.Labels["istio.io/rev"] != "" { // only named in a warning, so it is not read
				out.MeshConfigs = append(out.MeshConfigs, s)
			}
		case read(&s, istio.MeshKey):
			out.MeshConfigs = append(out.MeshConfigs, s)
		}
	}
	out = out.Within(named)
	if out.Root != nil {
		read(out.Root, istio.RootKey)
	}
	c.readInstalled(ctx, &out)
	return out
}

// istioMaps lists the ConfigMaps that may be Istio's. It requests only metadata, because other ConfigMaps can be large.
func (c Client) istioMaps(ctx context.Context, namespace string) (out []metav1.ObjectMeta, err error) {
	connection, err := connectionTo(c.At)
	if err != nil {
		return nil, err
	}
	connection.QPS = -1
	api, err := metadata.NewForConfig(connection)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", connection.Host, err)
	}
	options := metav1.ListOptions{Limit: 2000}
	for {
		page, err := api.Resource(configMaps).Namespace(namespace).List(ctx, options)
		if err != nil {
			return nil, fmt.Errorf("list ConfigMaps at %s: %w", connection.Host, err)
		}
		for _, item := range page.Items {
			if item.Name == istio.RootMap || istio.MayHoldMeshConfig(item.Name) {
				out = append(out, item.ObjectMeta)
			}
		}
		if options.Continue = page.Continue; options.Continue == "" {
			return out, nil
		}
	}
}

// readInstalled adds what the cluster has of Isthmus.
func (c Client) readInstalled(ctx context.Context, out *istio.Configuration) {
	kind, _ := config.KindNamed(config.KindMeshSettings)
	object, err := c.Object(ctx, kind.APIVersion(), kind.Name, mesh.SystemNamespace, config.MeshSettingsName)
	if object != nil {
		out.Settings, err = json.Marshal(object)
	}
	deployment, deploymentErr := c.Object(ctx, "apps/v1", "Deployment", mesh.SystemNamespace, "isthmus-controlplane")
	out.Installed, out.SettingsErr = deployment != nil, cmp.Or(err, deploymentErr)
	root, _ := c.ConfigMap(ctx, mesh.SystemNamespace, mesh.RootMap) // without it, the trust domain is reported as unknown
	out.TrustDomain, _, _ = strings.Cut(strings.TrimPrefix(root[mesh.ControlPlaneKey], "spiffe://"), "/")
}
