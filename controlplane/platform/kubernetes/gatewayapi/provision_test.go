package gatewayapi

import (
	"errors"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic/fake"
	clienttesting "k8s.io/client-go/testing"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/reconcile"
)

func TestInitialReplicaCountIsRetriedAndSetOnce(t *testing.T) {
	gateway, _ := stored(t, config.KindAPIGateway, webGateway)
	client := fake.NewSimpleDynamicClient(runtime.NewScheme())
	c := NewProvisioner(client, ProvisionerConfig{Replicas: 2}, nil)
	(*c.watches.Load())[scope{kind: "Deployment"}] = reconcile.NewInformer(client, reconcile.Watch{Resource: schema.GroupVersionResource{Group: "apps", Version: "v1", Resource: "deployments"}})
	want := &unstructured.Unstructured{Object: Template{}.objects(gateway, nil)["Deployment"]}

	var live *unstructured.Unstructured
	scaled := 0
	client.PrependReactor("get", "deployments", func(clienttesting.Action) (bool, runtime.Object, error) { return live != nil, live, nil })
	client.PrependReactor("patch", "deployments", func(action clienttesting.Action) (_ bool, _ runtime.Object, err error) {
		switch patch := action.(clienttesting.PatchAction); {
		case live == nil:
			live = &unstructured.Unstructured{}
			err = live.UnmarshalJSON(patch.GetPatch())
			live.SetGeneration(1)
		case patch.GetPatchType() == types.MergePatchType:
			if scaled++; scaled == 1 {
				return true, nil, errors.New("connection lost")
			}
			live.SetGeneration(2)
		}
		return true, live, err
	})
	for pass, wantScaled := range []int{1, 2, 2} {
		if err := c.apply(t.Context(), "Deployment", want, gateway); (err != nil) != (pass == 0) || scaled != wantScaled {
			t.Errorf("pass %d: %d patches of the replica count, want %d; error: %v", pass, scaled, wantScaled, err)
		}
	}
}
