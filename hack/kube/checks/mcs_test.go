//go:build mesh

package checks

import "testing"

// TestMultiClusterServices covers KEP-1645 between two clusters that have the same pod and Service networks.
func TestMultiClusterServices(t *testing.T) {
	east, west := clusters[0], clusters[1]
	purgeAfter(t, east, west)
	var l *mcsLab
	t.Cleanup(func() {
		if l == nil { // the set-up failed
			east.diagnose(t)
			west.diagnose(t)
		}
	})
	federate(t, east, west, mcsShared+","+mcsLate, quickValues+",gateway.replicas=1", quickValues)
	l = newMCSLab(t, east, west)
	east.diagnoseOnFailure(t)
	west.diagnoseOnFailure(t)

	t.Run("unexported", l.unexported) // first, because it expects no other import
	t.Run("parallel", func(t *testing.T) {
		for name, test := range map[string]func(*testing.T){
			"export status": l.exportStatus, "not granted": l.notGranted, "properties": l.properties,
			"conflicts": l.conflicts, "last export": l.lastExport, "changing type": l.changingType,
			"restored": l.restored, "user's import": l.usersImport, "user's Service": l.usersService, "late namespace": l.lateNamespace,
			"every pod": l.everyPod, "earlier VIP": l.earlierVIP, "local first": l.localFirst, "affinity": l.affinity,
			"port union": l.portUnion, "restricted export": l.restrictedExport, "headless ends": l.headlessEnds,
			"headless": l.headless, "headless without hostnames": l.withoutHostnames, "headless limit": l.headlessLimit, "redis": l.redis,
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				test(t)
			})
		}
	})
	t.Run("kills", l.kills)
	t.Run("peer down", l.peerDown)
	t.Run("full port range", l.fullPortRange) // late, because it leaves east two edge ports
	t.Run("idle exporter", l.idleExporter)    // last, because it adds a member
}
