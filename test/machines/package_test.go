//go:build long

package machines

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestUnitsPassSystemdAnalyze(t *testing.T) {
	// The highest exposure that Debian 12's systemd may report, from 0 to 100. A unit without a sandbox has 96.
	exposure := map[string]int{
		"isthmus-capture@.service":     19,
		"isthmus-controlplane.service": 13,
		"isthmus-dashboard.service":    14,
		"isthmus-gateway.service":      15,
		"isthmus-ingress.service":      16,
		"isthmus-sidecar@.service":     15,
	}
	m := NewNetwork(t).Up(t, "one", "10.9.0.1")
	m.Install(t)
	units := slices.Sorted(maps.Keys(exposure))
	expect(t, m, "dpkg --listfiles isthmus | grep -o 'isthmus-.*service$' | sort", strings.Join(units, "\n"))
	for _, unit := range units {
		path := "/usr/lib/systemd/system/" + unit
		// An unknown directive is only a warning, so the output must be empty too.
		expect(t, m, "systemd-analyze verify "+path+" 2>&1", "")
		if got := m.Try(fmt.Sprintf("systemd-analyze security --offline=true --threshold=%d %s", exposure[unit], path)); got.Code != 0 {
			t.Errorf("the exposure of %s is above %d: %s", unit, exposure[unit], got)
		}
	}
	// Ordering cycles appear only in the boot transaction.
	m.Run(t, "systemctl enable nftables isthmus-{controlplane,gateway,ingress,sidecar@web}")
	expect(t, m, "systemd-analyze verify --man=no multi-user.target 2>&1", "")
}

func TestPackageLifecycle(t *testing.T) {
	network := NewNetwork(t)
	m := network.Up(t, "one", "10.9.0.1", "--resolved", "--enable", "nginx,nftables")
	m.Copy(t, network.repository+"/bin/isthmus.deb", "/root/isthmus.deb")
	m.Copy(t, "testdata/lifecycle.sh", "/root/lifecycle.sh")
	for _, step := range []string{"install", "start", "separate", "upgrade"} {
		m.Run(t, "./lifecycle.sh "+step)
	}
	m.Reboot(t)
	for _, step := range []string{"resume", "remove", "purge"} {
		m.Run(t, "./lifecycle.sh "+step)
	}
}
