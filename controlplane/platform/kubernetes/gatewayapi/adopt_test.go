package gatewayapi

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
)

func TestIstioClassIsAdoptedOnceIstiodIsGone(t *testing.T) {
	for _, adopt := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := startClusterWith(t, func(c *cluster, p *ProvisionerConfig) {
				p.AdoptIstioClass = adopt
				c.putRaw(classKind, "", istioClass, object{"spec": object{"controllerName": istioController}})
				c.putRaw("Deployment", "istio-system", "istiod", object{"spec": object{"replicas": int64(1)}})
				c.putRaw("Pod", "istio-system", "istiod-1", object{"status": object{"phase": "Running"}})
			})
			c.put(config.KindAPIGateway, "shop", "web", strings.Replace(plainGateway, "isthmus", "istio", 1))
			for _, step := range []struct {
				blocker string
				next    func()
			}{
				{"Deployment istio-system/istiod ", func() {
					c.putRaw("Deployment", "istio-system", "istiod", object{"spec": object{"replicas": int64(0)}})
				}},
				{"Pod istio-system/istiod-1 ", func() { c.remove("Pod", "istio-system", "istiod-1") }},
				{"", func() {}},
			} {
				c.pass(2 * time.Minute)
				controller, _, _ := unstructured.NestedString(c.get(classKind, "", istioClass).Object, "spec", "controllerName")
				provisioned, check := c.get("Deployment", "shop", "web-istio") != nil, c.monitor.Check().Message
				if want := adopt && step.blocker == ""; (controller == mesh.GatewayController) != want || provisioned != want {
					t.Errorf("adopt %t, blocker %q: the controller is %s, provisioned %t", adopt, step.blocker, controller, provisioned)
				}
				if blocked := adopt && step.blocker != ""; strings.Contains(check, "not adopted while the istiod "+step.blocker) != blocked {
					t.Errorf("adopt %t, blocker %q: the check is %q", adopt, step.blocker, check)
				}
				step.next()
			}
		})
	}
}

// putRaw stores an object that has istiod's label.
func (c *cluster) putRaw(kind, namespace, name string, fields object) {
	c.t.Helper()
	u := &unstructured.Unstructured{Object: fields}
	u.SetGroupVersionKind(c.resources[kind].GroupVersion().WithKind(kind))
	u.SetNamespace(namespace)
	u.SetName(name)
	u.SetLabels(map[string]string{"app": "istiod"})
	if _, err := c.store(c.resources[kind], u); err != nil {
		c.t.Fatal(err)
	}
}
