package machines

import (
	"net/netip"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/quota"
)

func TestMachineRegistersOnlyItsOwnAddress(t *testing.T) {
	const own, free, nat = "192.0.2.1", "192.0.2.2", "192.0.2.3"
	const pod, online, offline, sibling, service = "192.0.2.4", "192.0.2.5", "192.0.2.6", "192.0.2.7", "192.0.2.8"
	s := &state{Machines: map[string]machine{"a": {UID: online}, "b": {UID: offline}, "c": {UID: sibling, Previous: own}}}
	s.index()
	folded := world.Folded{}.Apply(mesh.SetObject{
		Name:  mesh.ObjectName{Kind: "Service", Namespace: "bank", Name: "db"},
		Value: &mesh.Service{Name: mesh.ServiceName{Namespace: "bank", Name: "db"}, Listed: true, Address: netip.MustParseAddr(service)},
	})
	for _, at := range []string{pod, online, offline, sibling} {
		folded = folded.Apply(mesh.SetWorkload{Workload: &mesh.Workload{
			Name: mesh.WorkloadName{Namespace: "bank", Name: at}, UID: at, Address: netip.MustParseAddr(at), Ready: at != offline,
			Entry: at != pod,
		}})
	}
	for _, c := range []struct {
		why             string
		binding         binding
		address, source string
		want            string // the machine's address afterwards; empty if it is denied
	}{
		{"the enrolled address behind NAT", fixed, own, nat, own},
		{"a second interface", fixed, free, free, own},
		{"a fixed address does not move", fixed, free, nat, ""},
		{"a new lease", observed, free, free, free},
		{"a visible machine must connect from it", observed, free, nat, ""},
		{"an earlier release's machine becomes visible", reported, free, own, ""},
		{"a new lease behind NAT", reported, free, nat, free},
		{"the lease of a machine that is off", reported, offline, nat, offline},
		{"the host's other enrollment moved first", reported, sibling, nat, sibling},
		{"a running machine's address", reported, online, nat, ""},
		{"a pod's address", reported, pod, nat, ""},
		{"a cluster IP", reported, service, nat, ""},
		{"a virtual IP", reported, "240.240.0.9", nat, ""},
		{"a local load balancer", observed, "127.0.0.1", "127.0.0.1", ""},
	} {
		m := machine{UID: "m", Address: own, Binding: c.binding}.seenAt(c.source)
		got, err := m.at("m", c.address, c.source, func(a netip.Addr) string { return s.userOf(folded.Snapshot(), m, a) })
		if c.want == "" && hint.CodeOf(err) != "not_allowed" || c.want != "" && (err != nil || got.Address != c.want) {
			t.Errorf("%s: got %s, %v; want %q", c.why, got.Address, err, c.want)
		}
	}
}

func TestRegistrationsArePacedPerMachine(t *testing.T) {
	now := time.Unix(1e9, 0)
	s := newShares(Config{Now: func() time.Time { return now }})
	for _, want := range []int{registrationBurst, registrationsPerSecond} {
		accepted := 0
		for accepted <= want && s.pace("greedy") == nil {
			accepted++
		}
		if err := s.pace("greedy"); accepted != want || hint.CodeOf(err) != quota.Code {
			t.Errorf("got %d registrations and then %v, want %d", accepted, err, want)
		}
		if err := s.pace("other"); err != nil {
			t.Error(err)
		}
		now = now.Add(time.Second)
	}
}
