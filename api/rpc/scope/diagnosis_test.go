package scope

import (
	"strings"
	"testing"

	"isthmus.dev/isthmus/api/adminpb"
)

func TestDiagnosisHidesOtherNamespaces(t *testing.T) {
	d := &adminpb.Diagnosis{
		Failures: []*adminpb.Failure{{Cause: &adminpb.Cause{Reason: "UT"}, BackendNamespace: "vault", Backend: "vault-db", Version: "vault-2"}},
		Dependencies: []*adminpb.Dependency{
			{ClientNamespace: "shop", Client: "cart", Namespace: "vault", Name: "db"},
			{ClientNamespace: "vault", Client: "db", Name: "vault.example.com"},
			{ClientNamespace: "shop", Client: "cart", Namespace: "shop", Name: "stock"},
			{ClientNamespace: "shop", Client: "cart", Name: "example.com"},
		},
	}
	view{Scope: Of("shop")}.filter((&adminpb.StatResponse{Diagnosis: d}).ProtoReflect())
	if strings.Contains(d.String(), "vault") || len(d.Dependencies) != 2 || len(d.Failures) != 1 || d.Failures[0].Cause.GetReason() != "UT" {
		t.Errorf("got %v, want the failure and two dependencies, without the namespace vault", d)
	}
}
