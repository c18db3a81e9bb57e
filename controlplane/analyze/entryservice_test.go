package analyze_test

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/mesh"
)

func TestServiceEntryNeverDefinesServiceName(t *testing.T) {
	const reviews, ignored = "reviews.shop.svc.cluster.local", "warning ISM0230 ServiceEntry bank/e spec.hosts[0]"
	for _, c := range []struct {
		reason, hosts, endpoint string
		finding                 string
		defined                 []string
	}{
		{"the Service exists, so even a loopback endpoint is harmless", reviews, "127.0.0.1", ignored, nil},
		{"the other hosts apply", reviews + ", a.example.com", "192.0.2.1", ignored, []string{"a.example.com"}},
		{"the Service does not exist", "absent.shop.svc.cluster.local", "192.0.2.1", "error ISM0104 ServiceEntry bank/e spec.hosts[0]", nil},
	} {
		spec := "{hosts: [" + c.hosts + "], ports: [{number: 80, name: http}], resolution: STATIC, endpoints: [{address: " + c.endpoint + "}]}"
		snapshot := cluster(t, object("ServiceEntry", "bank", "e", spec)).Snapshot()
		var got []string
		for _, f := range analyze.Object(snapshot, mesh.ObjectName{Kind: "ServiceEntry", Namespace: "bank", Name: "e"}) {
			got = append(got, string(f.Level)+" "+f.Code+" "+f.Object+" "+f.Path)
		}
		if diff := cmp.Diff([]string{c.finding}, got); diff != "" {
			t.Errorf("%s: findings (-want +got):\n%s", c.reason, diff)
		}
		if defined := slices.Sorted(snapshot.Entries.Keys()); !slices.Equal(defined, c.defined) {
			t.Errorf("%s: the entry defines %q, want %q", c.reason, defined, c.defined)
		}
	}
}
