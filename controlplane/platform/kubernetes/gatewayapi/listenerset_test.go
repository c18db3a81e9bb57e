package gatewayapi

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"isthmus.dev/isthmus/config"
)

func admitting(namespaces string) string {
	return "spec: {gatewayClassName: isthmus, allowedListeners: {namespaces: {" + namespaces + "}}, " +
		"listeners: [{name: a, port: 80, protocol: HTTP}]}"
}

func setWith(listeners string) string {
	return "spec: {parentRef: {name: web, namespace: edge}, listeners: [" + listeners + "]}"
}

const tlsAndTCP = "{name: a, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: own}]}}, {name: b, port: 5432, protocol: TCP}"

// reasons gives the reasons of Accepted of a ListenerSet, and of Accepted and Programmed of its listeners.
func (c *cluster) reasons(namespace, name string) string {
	status, out := field[gatewayv1.GatewayStatus](c.get(config.KindListenerSet, namespace, name), "status"), "none"
	if found := meta.FindStatusCondition(status.Conditions, accepted); found != nil {
		out = found.Reason
	}
	for _, l := range status.Listeners {
		out += " " + meta.FindStatusCondition(l.Conditions, accepted).Reason + "/" + meta.FindStatusCondition(l.Conditions, programmed).Reason
	}
	return out
}

func TestListenerSetGetsPortsSecretsAndStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t)
		c.put(config.KindListenerSet, "shop", "valid", setWith(tlsAndTCP))
		c.put(config.KindListenerSet, "bank", "loses", setWith("{name: a, port: 80, protocol: TCP}"))
		c.put(config.KindListenerSet, "bank", "theirs", strings.Replace(setWith(tlsAndTCP), "web", "other", 1))
		c.put(config.KindAPIGateway, "edge", "other", strings.Replace(admitting("from: All"), "isthmus", "other", 1))
		for _, step := range [][2]string{ // the Secret of the HTTPS listener does not exist
			{"from: All", "[http-80 tls-443 tcp-5432], 1 attached, role true; Accepted Accepted/Invalid Accepted/Pending; " +
				"ListenersNotValid ProtocolConflict/ProtocolConflict; none"},
			{"from: Same", "[http-80], 0 attached, role false; NotAllowed; NotAllowed; none"},
		} {
			c.put(config.KindAPIGateway, "edge", "web", admitting(step[0]))
			c.pass(5 * time.Second)
			var ports []string
			for _, p := range field[corev1.ServiceSpec](c.get("Service", "edge", nameFor("web")), "spec").Ports {
				ports = append(ports, p.Name)
			}
			gateway := c.get(config.KindAPIGateway, "edge", "web")
			attached, _, _ := unstructured.NestedInt64(gateway.Object, "status", "attachedListenerSets")
			got := fmt.Sprintf("%v, %d attached, role %t; %s; %s; %s", ports, attached, c.get("Role", "shop", roleFor(gateway)) != nil,
				c.reasons("shop", "valid"), c.reasons("bank", "loses"), c.reasons("bank", "theirs"))
			if got != step[1] {
				t.Errorf("%s:\n got %s\nwant %s", step[0], got, step[1])
			}
			c.takeWrites()
			if c.pass(time.Minute); c.takeWrites()["listenersets"] > 0 {
				t.Errorf("%s: an unchanged status is written again", step[0])
			}
		}
	})
}

func TestProvisionerAdmitsListenerSetsByNamespaceLabels(t *testing.T) {
	gateway, _ := stored(t, config.KindAPIGateway,
		admitting("from: Selector, selector: {matchExpressions: [{key: team, operator: NotIn, values: [b]}]}"))
	gateway.SetNamespace("edge")
	// The option makes the set invalid. Its last valid version is then served, and needs the same port and Secret.
	set, _ := stored(t, config.KindListenerSet,
		setWith(strings.Replace(tlsAndTCP, "tls: {", "tls: {options: {gateway.istio.io/tls-terminate-mode: MUTUAL}, ", 1)))
	for team, want := range map[string]string{"a": "3 map[shop:[own]]", "b": "1 map[]", "": "1 map[]"} {
		c := NewProvisioner(nil, ProvisionerConfig{ShareSecrets: true}, nil)
		c.preload(t, config.KindListenerSet, set)
		if team != "" { // otherwise the namespace is not cached yet
			c.preload(t, config.KindNamespace,
				&unstructured.Unstructured{Object: object{"metadata": object{"name": "shop", "labels": object{"team": team}}}})
		}
		p, err := c.planFor(gateway)
		if got := fmt.Sprint(len(p.listeners), p.secrets); err != nil || got != want {
			t.Errorf("team %q: listeners and Secrets are %s, want %s: %v", team, got, want, err)
		}
	}
}
