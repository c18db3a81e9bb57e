package mirror

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"isthmus.dev/isthmus/controlplane/world"
)

func TestEveryFieldOfSnapshotIsMirroredOrDerived(t *testing.T) {
	const (
		mirrored = "AllocatedVIPs Credentials Drained EdgePorts Identity Keys Placements Remote Secrets Trust "
		health   = "Machines Workloads "
		leader   = "Rejected "
		derived  = `Access Admissions Aliases Backends ClusterSetIPs Delegators Dialled Edges Endpoints Entries Findings Fronts
			GatewayAccounts GatewayAPI Gateways Global Granted Imports Lingering Mesh Objects Originating Owners Ready Reports Rules Scopes
			Senders Services Serving StrictExports VIPs Zones`
	)
	for f := range reflect.TypeFor[world.Snapshot]().Fields() {
		if !slices.Contains(strings.Fields(mirrored+health+leader+derived), f.Name) {
			t.Errorf("list Snapshot.%s here; unless a follower derives it from the registry, also copy it in Diff and State", f.Name)
		}
	}
}
