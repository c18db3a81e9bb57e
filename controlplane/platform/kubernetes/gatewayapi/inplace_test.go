package gatewayapi

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

const istioGateway = `spec: {gatewayClassName: istio,
  listeners: [{name: public, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: own}]}}]}`

func (c *cluster) putYAML(kind, fields string) *unstructured.Unstructured {
	c.t.Helper()
	u := &unstructured.Unstructured{}
	text, err := yaml.YAMLToJSON(fmt.Appendf(nil, "{apiVersion: %s, kind: %s, %s}", c.resources[kind].GroupVersion(), kind, fields))
	if err = errors.Join(err, u.UnmarshalJSON(text)); err == nil {
		u, err = c.store(c.resources[kind], u)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return u
}

func (c *cluster) setRevision(revision string) {
	c.putYAML(config.KindNamespace, "metadata: {name: shop, labels: {istio.io/rev: "+revision+"}}")
	c.pending = append(c.pending, mesh.SetNamespace{Name: "shop", Labels: map[string]string{"istio.io/rev": revision}})
	c.pass(time.Minute)
}

// expectFields looks for texts in an object. One that starts with ! must be absent.
func expectFields(t *testing.T, u *unstructured.Unstructured, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if part, absent := strings.CutPrefix(text, "!"); strings.Contains(fmt.Sprint(u), part) == absent {
			t.Errorf("want %q, got %v", text, u)
		}
	}
}

func TestIstioGatewayMovesInPlaceAndBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t)
		c.put(config.KindAPIGateway, "shop", "web", istioGateway)
		gateway := c.get(config.KindAPIGateway, "shop", "web")
		metadata := fmt.Sprintf("metadata: {name: web-istio, namespace: shop, labels: {%s: %s}, annotations: {lb: internal}, "+
			"ownerReferences: [{uid: %q}]}, ", labelManaged, managedByIstio, gateway.GetUID())
		const pods = "spec: {replicas: 3, selector: {matchLabels: {old: web}}, template: {spec: {serviceAccountName: own, nodeSelector: {a: b}}}}"
		c.putYAML("ServiceAccount", "metadata: {name: own, namespace: shop}")
		deployment := c.putYAML("Deployment", metadata+pods)
		service := c.putYAML("Service", metadata+`spec: {type: NodePort, externalTrafficPolicy: Cluster, sessionAffinity: ClientIP,
  ports: [{name: status-port, port: 15021, protocol: TCP}, {name: public, port: 443, nodePort: 30443, protocol: TCP}]}`)
		leftAlone := func() {
			t.Helper()
			c.takeWrites()
			c.setRevision("stable")
			if writes := c.takeWrites(); len(writes) > 0 || c.get("Service", "shop", "web-istio") == nil {
				t.Errorf("under Istio's revision: wrote %v, or deleted the Service", writes)
			}
		}
		leftAlone()

		c.setRevision("isthmus")
		moved := c.get("Service", "shop", "web-istio")
		expectFields(t, moved, managedBy, "type:NodePort", "Policy:Cluster", "name:public nodePort:30443",
			"selector:map["+mesh.LabelGatewayName+":web]")
		expectFields(t, kept(service, moved), "lb:internal", "status-port", "ClientIP", "!30443", "!"+managedByIstio)
		moved = c.get("Deployment", "shop", "web-istio")
		expectFields(t, moved, "image:auto", "serviceAccountName:own", "matchLabels:map[old:web]", "!nodeSelector")
		expectFields(t, kept(deployment, moved), "replicas:3", "nodeSelector:map[a:b]")
		expectFields(t, c.get("ServiceAccount", "shop", "own"), "!"+managedBy)
		expectFields(t, c.get(config.KindAPIGateway, "shop", "web"), "reason:Accepted", "!"+provisioningFailed)

		leftAlone()
		for _, updated := range []int{1, 3} {
			c.putYAML("Deployment", fmt.Sprintf("%s%s, status: {replicas: 3, updatedReplicas: %d}", metadata, pods, updated))
			c.pass(time.Minute)
			if shared := c.get("Role", "shop", roleFor(gateway)) != nil; shared != (updated < 3) {
				t.Errorf("with %d of 3 pods replaced, the Secret is shared: %t", updated, shared)
			}
		}
	})
}

func TestGatewayTakesNoForeignObject(t *testing.T) {
	for _, kind := range []string{"ServiceAccount", "Service", "Deployment"} {
		synctest.Test(t, func(t *testing.T) {
			c := startCluster(t)
			c.putYAML(kind, "metadata: {name: web-istio, namespace: shop, labels: {"+labelManaged+": "+managedByIstio+"}}")
			c.put(config.KindAPIGateway, "shop", "web", istioGateway)
			c.setRevision("isthmus")
			expectFields(t, c.get(kind, "shop", "web-istio"), "!"+managedBy)
			expectFields(t, c.get(config.KindAPIGateway, "shop", "web"), errTaken.Error())
		})
	}
}

func TestProvisionedGatewayKeepsItsNames(t *testing.T) {
	for unused, specs := range map[string][]string{"web-istio": {plainGateway, istioGateway}, "web-isthmus": {istioGateway, plainGateway}} {
		synctest.Test(t, func(t *testing.T) {
			c := startClusterWith(t, func(_ *cluster, p *ProvisionerConfig) { p.AdoptIstioClass = true })
			for _, spec := range specs {
				c.put(config.KindAPIGateway, "shop", "web", spec)
				c.pass(time.Minute)
				if c.takeWrites()["services"] == 0 || c.get("Service", "shop", unused) != nil {
					t.Errorf("%s: no Service was written, or it is %s", spec, unused)
				}
			}
		})
	}
}

func TestGatewayIsServedUntilOurLastPodIsReplaced(t *testing.T) {
	_, gateway := stored(t, config.KindAPIGateway, istioGateway)
	name := mesh.WorkloadName{Namespace: "shop", Name: "web-1"}
	pod := &mesh.Workload{Name: name, Ingress: true, SecretReader: name, Labels: map[string]string{mesh.LabelGatewayName: "web"}}
	var state world.Folded
	for i, step := range []struct {
		update mesh.Update
		served bool
	}{
		{gateway, false}, {mesh.SetNamespace{Name: "shop", Labels: map[string]string{}}, false},
		{mesh.SetNamespace{Name: "shop", Labels: map[string]string{"istio.io/rev": "isthmus"}}, true}, {mesh.SetWorkload{Workload: pod}, true},
		{mesh.SetNamespace{Name: "shop", Labels: map[string]string{}}, true}, {mesh.DeleteWorkload{Name: name}, false},
	} {
		state = state.Apply(step.update)
		if got := len(state.Snapshot().ListenerSecrets(pod)) > 0; got != step.served {
			t.Errorf("after step %d, served is %t", i, got)
		}
	}
}
