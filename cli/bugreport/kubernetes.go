package bugreport

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"slices"
	"strings"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
)

// APIServer writes the response of a Kubernetes API server to a GET request. Status 404 is fs.ErrNotExist.
type APIServer = func(ctx context.Context, pathAndQuery string, w io.Writer) error

const (
	inSystem = "/namespaces/" + mesh.SystemNamespace
	ofChart  = "?labelSelector=app.kubernetes.io%2Fname%3Disthmus"
	// maxPerComponent limits the pods of one component whose logs are collected. The CNI agent has one on each node.
	maxPerComponent = 5
	// The search for proxies reads at most maxPodPages pages of podsPerPage pods.
	maxPodPages, podsPerPage = 40, 250
)

// installedObjects are the API paths of an installation's objects, by the names of their files.
var installedObjects = map[string]string{
	"version":             "/version",
	"deployments":         "/apis/apps/v1" + inSystem + "/deployments" + ofChart,
	"daemonsets":          "/apis/apps/v1" + inSystem + "/daemonsets" + ofChart,
	"services":            "/api/v1" + inSystem + "/services" + ofChart,
	"events":              "/api/v1" + inSystem + "/events?limit=1000",
	"leases":              "/apis/coordination.k8s.io/v1" + inSystem + "/leases",
	"mutating-webhooks":   "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations" + ofChart,
	"validating-webhooks": "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations" + ofChart,
}

// collectKubernetes collects the installation's objects and the logs of its pods. None of it needs a control plane.
func (r *report) collectKubernetes(ctx context.Context, at command.Kubernetes) {
	api, err := r.config.Kubernetes(at)
	if err != nil {
		r.fail("kubernetes", err)
		return
	}
	items := []item{{"kubernetes/values.yaml", storedValues(api)}, {"kubernetes/nodes.txt", nodeVersions(api)}}
	for name, path := range installedObjects {
		items = append(items, apiItem(api, "kubernetes/"+name+".json", path))
	}
	r.run(ctx, items...)

	items = nil
	for _, p := range slices.Concat(r.systemPods(ctx, api), r.injectedPods(ctx, api)) {
		items = append(items, p.items(api)...)
	}
	if r.file("cluster/resources.json") == nil {
		for _, kind := range config.Kinds() {
			items = append(items, resourcesOf(api, kind))
		}
	}
	r.run(ctx, items...)
}

func apiItem(api APIServer, name, path string) item {
	return item{name, func(ctx context.Context, w io.Writer) error { return api(ctx, path, w) }}
}

func decode(ctx context.Context, api APIServer, path string, into any) error {
	data, err := fetch(ctx, apiItem(api, ".json", path))
	if err != nil {
		return err
	}
	return command.DecodeJSON(data, into)
}

// storedValues reads the Helm values that isthmus install has stored. Helm itself stores them in a Secret, which is not read.
func storedValues(api APIServer) func(context.Context, io.Writer) error {
	return func(ctx context.Context, w io.Writer) error {
		var configMap struct{ Data map[string]string }
		err := decode(ctx, api, "/api/v1"+inSystem+"/configmaps/isthmus-values", &configMap)
		if errors.Is(err, fs.ErrNotExist) {
			return errors.New("not stored; the values of a Helm release are in a Secret, which is not read")
		} else if err != nil {
			return err
		}
		_, err = io.WriteString(w, configMap.Data["values.yaml"])
		return err
	}
}

func nodeVersions(api APIServer) func(context.Context, io.Writer) error {
	return func(ctx context.Context, w io.Writer) error {
		var nodes struct{ Items []any }
		if err := decode(ctx, api, "/api/v1/nodes?limit=100", &nodes); err != nil {
			return err
		}
		for _, node := range nodes.Items {
			fields := []string{command.JSONText(node, "metadata", "name")}
			for _, field := range []string{"kubeletVersion", "containerRuntimeVersion", "kernelVersion", "architecture", "osImage"} {
				fields = append(fields, command.JSONText(node, "status", "nodeInfo", field))
			}
			if _, err := fmt.Fprintln(w, strings.Join(fields, "\t")); err != nil {
				return err
			}
		}
		return nil
	}
}

// resourcesOf lists a kind of mesh configuration in the first API version that is served.
func resourcesOf(api APIServer, kind config.Kind) item {
	name := strings.TrimSuffix(kind.Resource()+"."+kind.Group, ".")
	return item{"kubernetes/resources/" + name + ".json", func(ctx context.Context, w io.Writer) error {
		for _, version := range kind.Versions {
			prefix := "/apis/" + kind.Group + "/" + version
			if kind.Group == "" {
				prefix = "/api/" + version
			}
			if err := api(ctx, prefix+"/"+kind.Resource(), w); !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
		_, err := io.WriteString(w, `{"items": []}`) // the CRD is not installed
		return err
	}}
}

// pod is the part of a pod that the report contains.
type pod struct {
	Metadata struct {
		Namespace   string            `json:"namespace"`
		Name        string            `json:"name"`
		Labels      map[string]string `json:"labels,omitempty"`
		Annotations map[string]string `json:"annotations,omitempty"`
	} `json:"metadata"`
	Spec struct {
		NodeName           string `json:"nodeName"`
		ServiceAccountName string `json:"serviceAccountName"`
		InitContainers     []any  `json:"initContainers,omitempty"`
		Containers         []any  `json:"containers,omitempty"`
	} `json:"spec"`
	Status struct {
		Phase                 string `json:"phase"`
		PodIP                 string `json:"podIP"`
		Conditions            []any  `json:"conditions,omitempty"`
		InitContainerStatuses []any  `json:"initContainerStatuses,omitempty"`
		ContainerStatuses     []any  `json:"containerStatuses,omitempty"`
	} `json:"status"`
}

type podList struct {
	Metadata struct{ Continue string }
	Items    []pod
}

// failingFirst sorts pods that are not ready before the others.
func failingFirst(pods []pod) {
	rank := func(p pod) int {
		for _, c := range p.Status.Conditions {
			if command.JSONText(c, "type") == "Ready" && command.JSONText(c, "status") == "True" {
				return 1
			}
		}
		return 0
	}
	slices.SortStableFunc(pods, func(a, b pod) int { return cmp.Compare(rank(a), rank(b)) })
}

// systemPods returns some pods of each component of the chart.
func (r *report) systemPods(ctx context.Context, api APIServer) []pod {
	var list podList
	if err := decode(ctx, api, "/api/v1"+inSystem+"/pods"+ofChart+"&limit=1000", &list); err != nil {
		r.fail("kubernetes/pods/"+mesh.SystemNamespace, err)
	}
	failingFirst(list.Items)
	components := map[string][]pod{}
	for _, p := range list.Items {
		component := p.Metadata.Labels["app.kubernetes.io/component"]
		components[component] = append(components[component], p)
	}
	var pods []pod
	for component, all := range components {
		pods = append(pods, firstOf(r, "kubernetes/pods of "+component, all, maxPerComponent, "use kubectl logs for the others")...)
	}
	return pods
}

// injectedPods returns some pods that have a proxy, without their applications' containers.
func (r *report) injectedPods(ctx context.Context, api APIServer) []pod {
	path := "/api/v1/pods"
	if r.namespace != "" {
		path = "/api/v1/namespaces/" + url.PathEscape(r.namespace) + "/pods"
	}
	var pods []pod
	next := ""
	for range maxPodPages {
		var list podList
		if err := decode(ctx, api, fmt.Sprintf("%s?limit=%d&continue=%s", path, podsPerPage, url.QueryEscape(next)), &list); err != nil {
			r.fail("kubernetes/pods", err)
			break
		}
		for _, p := range list.Items {
			finished := p.Status.Phase == "Succeeded"
			if p.Metadata.Labels["app.kubernetes.io/name"] != "isthmus" && !finished && p.dropApplication() {
				pods = append(pods, p)
			}
		}
		next = list.Metadata.Continue
		if next == "" {
			break
		}
	}
	if next != "" {
		r.fail("kubernetes/pods", errors.New("not all pods were searched for proxies; use -n"))
	}
	failingFirst(pods)
	return firstOf(r, "kubernetes/pods", pods, r.proxies, "use -n or --proxies")
}

// dropApplication removes the containers that do not run isthmus-proxy, and reports whether any remain.
func (p *pod) dropApplication() bool {
	own := map[string]bool{mesh.SidecarContainer: true, mesh.InitContainer: true}
	for _, c := range p.Spec.Containers { // an injected gateway keeps the name that the user gave its container
		if strings.Contains(command.JSONText(c, "image"), "/isthmus-proxy") {
			own[command.JSONText(c, "name")] = true
		}
	}
	for _, list := range []*[]any{&p.Spec.InitContainers, &p.Spec.Containers, &p.Status.InitContainerStatuses, &p.Status.ContainerStatuses} {
		*list = slices.DeleteFunc(*list, func(c any) bool { return !own[command.JSONText(c, "name")] })
	}
	return len(p.Spec.InitContainers)+len(p.Spec.Containers) > 0
}

// items returns the pod and its containers' logs, with the previous log of a container that has restarted.
func (p pod) items(api APIServer) []item {
	dir := "kubernetes/pods/" + p.Metadata.Namespace + "/" + p.Metadata.Name
	items := []item{{dir + "/pod.json", func(_ context.Context, w io.Writer) error { return json.NewEncoder(w).Encode(p) }}}
	for _, status := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		name := command.JSONText(status, "name")
		path := fmt.Sprintf("/api/v1/namespaces/%s/pods/%s/log?tailLines=5000&container=%s",
			url.PathEscape(p.Metadata.Namespace), url.PathEscape(p.Metadata.Name), url.QueryEscape(name))
		items = append(items, apiItem(api, dir+"/"+name+".log", path))
		if command.JSONField(status, "lastState", "terminated") != nil {
			items = append(items, apiItem(api, dir+"/"+name+".previous.log", path+"&previous=true"))
		}
	}
	return items
}
