package kubernetes

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/dynamic/fake"

	"isthmus.dev/isthmus/mesh"
)

func configMaps(objects []runtime.Object) dynamic.Interface {
	scheme := runtime.NewScheme()
	scheme.AddKnownTypes(corev1.SchemeGroupVersion, &corev1.ConfigMap{}, &corev1.ConfigMapList{})
	return fake.NewSimpleDynamicClient(scheme, objects...)
}

func rootMapOf(namespace string, member mesh.TrustDomain) runtime.Object {
	id := mesh.SPIFFEID{TrustDomain: member, Path: mesh.PathControlPlane}
	return &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: mesh.RootMap}, Data: map[string]string{mesh.ControlPlaneKey: id.String()},
	}
}

func TestValuesAfterLostState(t *testing.T) {
	founding := Declaration{Name: "mesh.example.com", Cluster: "east"}
	rejoining := Declaration{Name: "mesh.example.com", Cluster: "east", JoinTokenSecret: "join"}
	for name, test := range map[string]func(*declaredLab){
		"the founder waits for a rejoin token": func(l *declaredLab) {
			l.lead(founding)
			l.expect("east", "ok: ")
			l.loseState()
			l.maps = []runtime.Object{rootMapOf(mesh.SystemNamespace, "east.mesh.example.com")}
			l.lead(founding)
			l.expect("", "cluster east of federation mesh.example.com has lost its state")
			l.maps = nil // that leader has deleted it
			l.lead(founding)
			l.expect("", "has lost its state")
			l.rejoin = true
			l.putToken("east", 1)
			l.lead(rejoining)
			l.expect("east", "ok: ")
		},
		"a former member founds nothing under another cluster name": func(l *declaredLab) {
			l.maps = []runtime.Object{rootMapOf("shop", "west.mesh.example.com")}
			l.lead(founding)
			l.expect("", "cluster west of federation mesh.example.com has lost its state")
		},
		"traces of another federation do not prevent founding": func(l *declaredLab) {
			l.maps = []runtime.Object{rootMapOf("shop", "east.other.example.com"), rootMapOf("test", "not a domain")}
			l.lead(founding)
			l.expect("east", "ok: ")
		},
		"founding values are reported once there is a federation to split": func(l *declaredLab) {
			l.trust = &mesh.Trust{Federation: "mesh.example.com", Self: "east", Members: []mesh.Member{{Name: "east"}, {Name: "west"}}}
			l.lead(founding)
			l.expect("east", "warn: in a rebuilt Kubernetes cluster, the federation values would create a second federation")
			l.lead(rejoining)
			l.expect("east", "ok: ")
			l.loseState()
			l.lead(rejoining)
			l.expect("", "waiting for the join token")
		},
		"a rejoin token ends a local leave": func(l *declaredLab) {
			l.putToken("east", 1)
			l.lead(rejoining)
			l.expect("east", "ok: ")
			l.set(func() { l.trust = nil })
			l.expect("", "cluster east left")
			l.rejoin = true
			l.putToken("east", 2)
			l.expect("east", "ok: ")
		},
	} {
		t.Run(name, func(t *testing.T) { inDeclaredLab(t, test) })
	}
}

func TestCheckLeadsAFormerMemberBack(t *testing.T) {
	for _, values := range []Declaration{{}, {Name: "mesh.example.com", Cluster: "east"}, {JoinTokenSecret: "join"}} {
		inDeclaredLab(t, func(l *declaredLab) {
			l.maps = []runtime.Object{rootMapOf("shop", "east.mesh.example.com")}
			l.lead(values)
			synctest.Wait()
			got := fmt.Sprint(l.leader.checkMembership(l.t.Context(), configMaps(l.maps)))
			for advice, want := range map[string]bool{"create east --rejoin": true, "trust authority restore": true, "cluster init": false} {
				if strings.Contains(got, advice) != want {
					l.t.Errorf("with the values %+v, the checks are %s; want %q in them: %t", values, got, advice, want)
				}
			}
		})
	}
}
