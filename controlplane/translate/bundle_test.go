package translate

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

const fed = mesh.FederationName("fed.test")

// TestBundle: applications are given the roots for each member, and for nobody else.
func TestBundle(t *testing.T) {
	trust := &mesh.Trust{Federation: fed, Self: "east", Members: []mesh.Member{{Name: "east"}, {Name: "west"}}}
	if r := Common(trust)[xds.BundleType]; r != nil {
		t.Errorf("without a root there is %v", r)
	}
	trust.RootCertificates = [][]byte{[]byte("old root"), []byte("new root")}
	bundle := func() (string, *workloadpb.Bundle) {
		t.Helper()
		list := Common(trust)[xds.BundleType]
		if len(list) != 1 || list[0].Name != string(fed) {
			t.Fatalf("got %v, want one resource of the federation's name", list)
		}
		var b workloadpb.Bundle
		if err := list[0].Body.UnmarshalTo(&b); err != nil {
			t.Fatal(err)
		}
		return list[0].Version, &b
	}
	before, b := bundle()
	if diff := cmp.Diff([]string{"east." + string(fed), "west." + string(fed)}, b.TrustDomains); diff != "" || len(b.Roots) != 2 {
		t.Errorf("%d roots, trust domains (-want +got):\n%s", len(b.Roots), diff)
	}
	trust.Seq++
	if again, _ := bundle(); again != before {
		t.Error("another document with the same roots and members is another bundle")
	}
	trust.Members = trust.Members[:1]
	if after, b := bundle(); after == before || len(b.TrustDomains) != 1 {
		t.Errorf("after west has gone: %v", b.TrustDomains)
	}
}
