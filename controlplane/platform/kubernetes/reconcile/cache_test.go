package reconcile

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic/fake"
	clienttesting "k8s.io/client-go/testing"
)

var tcpRoutes = schema.GroupResource{Group: "gateway.networking.k8s.io", Resource: "tcproutes"}

// onlyV1 serves tcpRoutes in v1.
type onlyV1 struct{ *fake.FakeDynamicClient }

func newOnlyV1() onlyV1 {
	lists := map[schema.GroupVersionResource]string{tcpRoutes.WithVersion("v1"): "List", tcpRoutes.WithVersion("v1alpha2"): "List"}
	client := fake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(), lists)
	client.PrependReactor("list", "*", func(a clienttesting.Action) (bool, runtime.Object, error) {
		return a.GetResource().Version != "v1", nil, apierrors.NewNotFound(tcpRoutes, "")
	})
	return onlyV1{client}
}

func (onlyV1) Serves(_ context.Context, r schema.GroupVersionResource) (bool, error) {
	return r.Version == "v1", nil
}

func TestAbsentResourceCostsNoRequest(t *testing.T) {
	client := newOnlyV1()
	if _, err := Served(t.Context(), client, tcpRoutes, "", "v1alpha2"); !apierrors.IsNotFound(err) || len(client.Actions()) > 0 {
		t.Errorf("got %v after the requests %v, want NotFound after none", err, client.Actions())
	}
}

func TestInformerLeavesAVersionThatIsNoLongerServed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		informer := NewInformer(newOnlyV1(), Watch{
			Resource: tcpRoutes.WithVersion("v1alpha2"), Versions: []string{"v1", "v1alpha2"}, Changed: func(_, _ metav1.Object) {},
		})
		go informer.RunWithContext(t.Context())
		time.Sleep(time.Second)
		if !informer.HasSynced() || informer.Resource().Version != "v1" {
			t.Errorf("synced %t in %s, want v1", informer.HasSynced(), informer.Resource())
		}
	})
}
