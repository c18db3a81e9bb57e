package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// smallTransactions is a registry that accepts 8 changes at once, and capacity objects in total.
type smallTransactions struct {
	*counting
	capacity int
}

func (s smallTransactions) Commit(ctx context.Context, changes ...config.Change) ([]int64, error) {
	switch {
	case len(changes) > 8:
		return nil, hint.Code(errors.New("too many operations"), "too_many_objects")
	case len(s.objects)+len(changes) > s.capacity:
		return nil, hint.Code(errors.New("no space"), "registry_full")
	}
	return s.counting.Commit(ctx, changes...)
}

func servicesRequest(n int, spec string) *adminpb.ApplyRequest {
	var text []byte
	for i := range n {
		text = fmt.Appendf(text, "--- {apiVersion: v1, kind: Service, metadata: {name: s%d}, spec: {%sports: [{name: tcp, port: 80}]}}\n", i, spec)
	}
	return &adminpb.ApplyRequest{Files: []*adminpb.File{{Name: "all.yaml", Yaml: text}}}
}

func TestLargeApplyUsesSeveralTransactions(t *testing.T) {
	c, s := filled(0)
	s.config.Registry = smallTransactions{c, 20}
	_, err := s.Apply(t.Context(), servicesRequest(50, ""))
	if want := "only the first 14 of 50 changed objects were written"; hint.CodeOf(err) != "registry_full" || !strings.Contains(err.Error(), want) {
		t.Fatalf("with a full registry: %v, want %q", err, want)
	}
	s.config.Registry = smallTransactions{c, 50}
	response, err := s.Apply(t.Context(), servicesRequest(50, ""))
	if err != nil || !response.GetApplied() || len(c.objects) != 50 {
		t.Fatalf("the second apply stored %d of 50 objects: %v", len(c.objects), err)
	}
	for _, o := range response.GetObjects() {
		if stored := c.objects[mesh.ObjectName{Kind: o.Kind, Namespace: o.Namespace, Name: o.Name}]; o.Version != stored.Version {
			t.Errorf("%s is reported at version %d and stored at %d", o.Name, o.Version, stored.Version)
		}
	}
}

type kubernetesRegistry struct{ *counting }

func (kubernetesRegistry) Decode(files []config.File, namespace string) ([]config.Object, []mesh.Finding) {
	return config.DecodeForKubernetes(files, namespace)
}

func TestRegistryDecidesWhichServicesApply(t *testing.T) {
	for _, spec := range []string{"clusterIP: None, ", "sessionAffinity: ClientIP, "} {
		c, s := filled(0)
		if response, err := s.Apply(t.Context(), servicesRequest(1, spec)); err != nil || response.GetApplied() {
			t.Errorf("%son etcd: %v, %v; want a rejection", spec, response, err)
		}
		s.config.Registry = kubernetesRegistry{c}
		if response, err := s.Apply(t.Context(), servicesRequest(1, spec)); err != nil || len(c.objects) != 1 {
			t.Errorf("%son Kubernetes: %v, %v; want it written", spec, response, err)
		}
	}
}
