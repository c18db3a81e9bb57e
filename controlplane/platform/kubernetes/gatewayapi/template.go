package gatewayapi

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
	"isthmus.dev/isthmus/rule"
)

const (
	// labelManaged marks the provisioned objects. Istio uses the same key with its own value.
	labelManaged, managedBy = "gateway.istio.io/managed", "isthmus.dev-gateway-controller"
	managedSelector         = labelManaged + "=" + managedBy
	annotationImage         = "isthmus.dev/gateway-image"
	annotationServiceType   = "networking.istio.io/service-type"
	// healthPort is where a gateway's agent responds to probes.
	healthPort = 15021
	// drain is how long a terminating pod waits for requests, after Balancer.Deregistration.
	drain = 30 * time.Second
)

// managedKind is a kind of object that the provisioner writes.
type managedKind struct {
	kind     string
	resource schema.GroupVersionResource
}

var services = schema.GroupVersionResource{Version: "v1", Resource: "services"}

// provisioned are the kinds that a Gateway gets, in the order of their creation.
var provisioned = []managedKind{
	{"ServiceAccount", schema.GroupVersionResource{Version: "v1", Resource: "serviceaccounts"}},
	{"Service", services},
	{"Deployment", schema.GroupVersionResource{Group: "apps", Version: "v1", Resource: "deployments"}},
	{"PodDisruptionBudget", schema.GroupVersionResource{Group: "policy", Version: "v1", Resource: "poddisruptionbudgets"}},
}

// Template has the settings of provisioned gateways. Injection supplies their container.
type Template struct {
	// Image is that of injected proxies. It is noted in the pods, so that an upgrade rolls them.
	Image string
	Balancer
}

type object = map[string]any

// nameFor returns the name of a Gateway's objects. It must suit a Service, which allows less than a Gateway does.
func nameFor(gateway string) string {
	name := gateway + "-isthmus"
	if len(validation.IsDNS1035Label(name)) == 0 {
		return name
	}
	sum := sha256.Sum256([]byte(gateway))
	return fmt.Sprintf("gw-%.40s-%x-isthmus", strings.ReplaceAll(gateway, ".", "-"), sum[:4])
}

func stringMap[K, V ~string](written map[K]V, own ...object) object {
	out := object{}
	for key, value := range written {
		out[string(key)] = string(value)
	}
	for _, more := range own {
		maps.Copy(out, more)
	}
	return out
}

// objects returns what a Gateway gets, by kind. The Deployment has no replica count, which users and autoscalers own.
func (t Template) objects(gateway *unstructured.Unstructured, listeners []rule.Listener) map[string]object {
	spec, name := field[gatewayv1.GatewaySpec](gateway, "spec"), nameFor(gateway.GetName())
	infrastructure := infrastructureOf(gateway)
	selector := object{mesh.LabelGatewayName: gateway.GetName(), labelManaged: managedBy}
	service := object{"type": "LoadBalancer", "selector": selector, "ports": servicePorts(gateway, listeners)}
	if kind := cmp.Or(string(infrastructure.Annotations[annotationServiceType]), gateway.GetAnnotations()[annotationServiceType]); kind != "" {
		service["type"] = kind
	}
	if service["type"] == "LoadBalancer" {
		service["externalTrafficPolicy"] = cmp.Or(t.ExternalTrafficPolicy, "Local") // Local keeps the clients' addresses for policies
		if len(spec.Addresses) > 0 && spec.Addresses[0].Value != "" {
			service["loadBalancerIP"] = spec.Addresses[0].Value
		}
	}
	specs := map[string]object{
		"Service":             service,
		"PodDisruptionBudget": {"selector": object{"matchLabels": selector}, "maxUnavailable": int64(1), "unhealthyPodEvictionPolicy": "AlwaysAllow"},
		"Deployment": {
			"selector": object{"matchLabels": selector}, "minReadySeconds": int64(t.MinReady.Seconds()),
			"strategy": object{"rollingUpdate": object{"maxUnavailable": int64(0), "maxSurge": int64(1)}},
			"template": t.pod(name, selector, infrastructure),
		},
	}
	out := map[string]object{}
	for _, p := range provisioned {
		out[p.kind] = object{"apiVersion": p.resource.GroupVersion().String(), "kind": p.kind, "metadata": object{
			"name": name, "namespace": gateway.GetNamespace(), "labels": stringMap(infrastructure.Labels, selector), "annotations": stringMap(infrastructure.Annotations),
			"ownerReferences": ownedBy(gateway),
		}}
		if specs[p.kind] != nil {
			out[p.kind]["spec"] = specs[p.kind]
		}
	}
	if t.IPFamilyPolicy != "" {
		service["ipFamilyPolicy"] = t.IPFamilyPolicy
	}
	if service["type"] == "LoadBalancer" {
		annotations := stringMap(t.Annotations, stringMap(infrastructure.Annotations))
		out["Service"]["metadata"].(object)["annotations"] = annotations
		// A fixed address is of one family. Source ranges restrict only their own, so the other would be open to every client.
		ranges, _ := annotations["service.beta.kubernetes.io/load-balancer-source-ranges"].(string)
		if family := onlyFamily(ranges); family != "" {
			service["ipFamilies"] = []any{family}
		}
		if service["loadBalancerIP"] != nil || service["ipFamilies"] != nil {
			service["ipFamilyPolicy"] = "SingleStack"
		}
	}
	return out
}

// onlyFamily returns the IP family of comma-separated ranges, or "" if they have none or both.
func onlyFamily(ranges string) string {
	var v4, v6 bool
	for cidr := range strings.SplitSeq(ranges, ",") {
		if strings.Contains(cidr, ":") {
			v6 = true
		} else if strings.Contains(cidr, ".") {
			v4 = true
		}
	}
	switch {
	case v4 == v6:
		return ""
	case v4:
		return "IPv4"
	}
	return "IPv6"
}

func ownedBy(owner *unstructured.Unstructured) []any {
	return []any{object{
		"apiVersion": owner.GetAPIVersion(), "kind": owner.GetKind(), "name": owner.GetName(),
		"uid": string(owner.GetUID()), "controller": true,
	}}
}

// pod names no listener port, so a changed listener restarts nothing.
func (t Template) pod(account string, selector object, infrastructure *gatewayv1.GatewayInfrastructure) object {
	apart := object{"topologyKey": "kubernetes.io/hostname", "labelSelector": object{"matchLabels": selector}, "matchLabelKeys": []any{"pod-template-hash"}}
	return object{
		"metadata": object{
			"labels":      stringMap(infrastructure.Labels, selector, object{"isthmus.dev/inject": "enabled", "sidecar.istio.io/inject": "false"}),
			"annotations": stringMap(infrastructure.Annotations, object{"inject.istio.io/templates": "gateway", annotationImage: t.Image}),
		},
		"spec": object{
			"serviceAccountName": account, "terminationGracePeriodSeconds": int64((t.Deregistration + drain).Seconds()) + 10,
			"nodeSelector":    object{"kubernetes.io/os": "linux"},
			"securityContext": object{"sysctls": []any{object{"name": "net.ipv4.ip_unprivileged_port_start", "value": "0"}}},
			"affinity":        object{"podAntiAffinity": object{"preferredDuringSchedulingIgnoredDuringExecution": []any{object{"weight": int64(100), "podAffinityTerm": apart}}}},
			"containers": []any{object{
				"name": "istio-proxy", "image": "auto", "lifecycle": object{"preStop": object{"sleep": object{"seconds": int64(t.Deregistration.Seconds())}}},
			}},
		},
	}
}

func servicePorts(gateway *unstructured.Unstructured, listeners []rule.Listener) (ports []any) {
	byNumber := map[uint32]object{}
	for _, l := range listeners {
		if byNumber[l.Port] == nil {
			byNumber[l.Port] = object{"port": int64(l.Port), "targetPort": int64(l.Port), "protocol": "TCP"}
		}
		prefix, protocol := "http", "http"
		if l.Encrypted() {
			prefix, protocol = "tls", "https"
		} else if l.Whole {
			prefix = "tcp"
		}
		byNumber[l.Port]["name"] = fmt.Sprint(prefix, "-", l.Port)
		if !l.Passes && !l.Whole {
			byNumber[l.Port]["appProtocol"] = protocol // Knative selects the port to probe by it
		}
	}
	if expose, err := settings.ExposeHealth.Parse(gateway.GetAnnotations()[settings.ExposeHealth.Key]); err == nil && expose.Bool {
		byNumber[healthPort] = object{
			"name": "status-port", "port": int64(healthPort), "targetPort": int64(healthPort), "protocol": "TCP", "appProtocol": "tcp",
		}
	}
	for _, number := range slices.Sorted(maps.Keys(byNumber)) {
		ports = append(ports, byNumber[number])
	}
	return ports
}

func digest(o object) [sha256.Size]byte {
	text, _ := json.Marshal(o) // it has only JSON's own types
	return sha256.Sum256(text)
}
