package kube

import (
	"context"
	"regexp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/pager"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/discovery/kube/apiserver"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// istioProxy is the name of the container of Istio's sidecar.
const istioProxy = "istio-proxy"

// Contents is what a control plane would learn from an API server, read once.
type Contents struct {
	// Updates set the Services, the configuration objects, and the pods with their endpoints. A pod with Istio's sidecar counts as
	// one with a sidecar, because it gets one when it is migrated.
	Updates []mesh.Update
	// Objects is the number of Services and configuration objects.
	Objects int
	// Namespace is set if RBAC allowed reading only that namespace.
	Namespace string
	// NoPods is set if RBAC did not allow listing pods or EndpointSlices.
	NoPods bool
	// Reported are the findings that a control plane has written to the status of objects.
	Reported []mesh.Finding
	// ClusterDomain and IPStack are those that the objects were read with.
	ClusterDomain mesh.ClusterDomain
	IPStack       ipstack.Stack
	// Meshed are the pods and WorkloadEntries that belong to Istio or have an Isthmus proxy.
	Meshed []istio.Pod

	entries map[mesh.WorkloadName]entry
}

// ConfigResources returns the resources of Services and configuration objects that the cluster serves.
func (c *Client) ConfigResources(ctx context.Context) ([]schema.GroupVersionResource, error) {
	served, err := c.discovery.resources(ctx)
	if err != nil {
		return nil, c.server.Explain(err, "discover the served APIs")
	}
	return served, nil
}

// Read lists everything that analysis needs: the objects of [Client.ConfigResources], and the pods. Objects refer to other namespaces,
// so it reads all of them, and falls back to the given namespace only if RBAC forbids that.
func (c *Client) Read(
	ctx context.Context, served []schema.GroupVersionResource, namespace string, compiler *config.Compiler,
) (*Contents, error) {
	out, err := c.readObjects(ctx, served, metav1.NamespaceAll, compiler)
	if apierrors.IsForbidden(err) && namespace != "" {
		out, err = c.readObjects(ctx, served, namespace, compiler)
	}
	if err != nil {
		return nil, err
	}
	gateways, err := c.readGatewayContext(ctx, served)
	if err != nil {
		return nil, err
	}
	out.Updates = append(out.Updates, gateways...)
	pods, err := c.readPods(ctx, out.Namespace, compiler.IPStack, out.notePod)
	if out.NoPods = apierrors.IsForbidden(err); err != nil && !out.NoPods {
		return nil, err
	}
	out.Updates = append(out.Updates, pods...)
	isPod := map[mesh.WorkloadName]bool{}
	for _, u := range pods {
		if set, ok := u.(mesh.SetWorkload); ok {
			isPod[set.Workload.Name] = true
		}
	}
	for name, e := range out.entries {
		out.Updates = append(out.Updates, e.updates(name, isPod[name])...)
	}
	return out, nil
}

func (c *Client) readObjects(
	ctx context.Context, served []schema.GroupVersionResource, namespace string, compiler *config.Compiler,
) (*Contents, error) {
	out := &Contents{Namespace: namespace, ClusterDomain: compiler.ClusterDomain, IPStack: compiler.IPStack}
	out.Updates = []mesh.Update{settings(nil, compiler)}
	out.entries = map[mesh.WorkloadName]entry{}
	for _, resource := range served {
		entries := isEntries(resource)
		err := apiserver.EachOf(ctx, c.server.Dynamic.Resource(resource).Namespace(namespace), func(u *unstructured.Unstructured) error {
			out.Reported = append(out.Reported, reported(u)...)
			if entries {
				out.entries[mesh.WorkloadName(cache.MetaObjectToName(u))] = entryOf(compiler, u)
				out.noteEntry(u)
			} else {
				out.Updates = append(out.Updates, compiled(compiler, u))
			}
			out.Objects++
			return nil
		})
		if err != nil && (used(resource.GroupResource()) || !apierrors.IsForbidden(err)) {
			return nil, c.server.Explain(err, "list "+resource.Resource)
		}
	}
	return out, nil
}

// readPods returns the pods and the endpoints of Services.
func (c *Client) readPods(ctx context.Context, namespace string, stack ipstack.Stack, visit func(*corev1.Pod)) ([]mesh.Update, error) {
	each := func(api cache.Getter, resource string, use func(runtime.Object)) error {
		list := cache.NewListWatchFromClient(api, resource, namespace, fields.Everything())
		err := pager.New(list.ListWithContext).EachListItem(ctx, metav1.ListOptions{}, func(o runtime.Object) error { use(o); return nil })
		if err != nil {
			return c.server.Explain(err, "list "+resource)
		}
		return nil
	}
	var out []mesh.Update
	err := each(c.server.Core(), "pods", func(o runtime.Object) {
		p := o.(*corev1.Pod)
		visit(p)
		if w := workloadOf(p, "", stack); w != nil && isWorkload(p) {
			w.Bare = w.Bare && !slices.ContainsFunc(slices.Concat(p.Spec.InitContainers, p.Spec.Containers), func(c corev1.Container) bool { return c.Name == istioProxy })
			out = append(out, mesh.SetWorkload{Workload: w})
			if findings := proxyConfigFindings(p, w); findings != nil {
				out = append(out, mesh.SetObject{Name: podObject(p.Namespace, p.Name), Findings: findings})
			}
		}
	})
	if err != nil {
		return nil, err
	}
	endpoints := map[mesh.ServiceName]map[string][]mesh.Listed{}
	err = each(c.server.API(discoveryv1.SchemeGroupVersion), "endpointslices", func(o runtime.Object) {
		slice := o.(*discoveryv1.EndpointSlice)
		if service := serviceOf(slice, stack); service.Name != "" {
			if endpoints[service] == nil {
				endpoints[service] = map[string][]mesh.Listed{}
			}
			endpoints[service][slice.Name] = endpointsOf(slice)
		}
	})
	if err != nil {
		return nil, err
	}
	for service, bySlice := range endpoints {
		out = append(out, mesh.SetEndpoints{Service: service, Endpoints: merged(bySlice, stack)})
	}
	return out, nil
}

// findingInStatus matches the code and the path that begin each finding in a condition's message.
var findingInStatus = regexp.MustCompile(`(?:^|; )(ISM\d{4}) (\S*): `)

// reported returns the findings that a control plane has written to an object's status for its current generation.
func reported(u *unstructured.Unstructured) (out []mesh.Finding) {
	all, _, _ := unstructured.NestedSlice(u.Object, "status", "conditions")
	for _, one := range all {
		condition, _ := one.(map[string]any)
		message, _ := condition["message"].(string)
		if condition["observedGeneration"] != u.GetGeneration() {
			continue
		}
		starts := findingInStatus.FindAllStringSubmatchIndex(message, -1)
		for i, at := range starts {
			end := len(message)
			if i+1 < len(starts) {
				end = starts[i+1][0]
			}
			out = append(out, mesh.Finding{
				Code: message[at[2]:at[3]], Level: mesh.LevelWarning, Object: mesh.ObjectName{Kind: kindOf(u), Namespace: u.GetNamespace(), Name: u.GetName()}.String(),
				Path: message[at[4]:at[5]], Message: "the control plane reports: " + message[at[1]:end],
			})
		}
	}
	return out
}
