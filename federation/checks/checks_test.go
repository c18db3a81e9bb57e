package checks

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/federation/authority"
	"isthmus.dev/isthmus/federation/catalog"
	"isthmus.dev/isthmus/federation/hubs/hubrelay"
	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/federation/observe/stream"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/federation/trustlink"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/rotation"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func contacts(all []streams.PeerStatus) []members.Contact {
	return members.New(members.Config{Streams: func() []streams.PeerStatus { return all }}).Contacts()
}

func open(t *testing.T) *membership.Membership {
	t.Helper()
	m, err := membership.Open(membership.Config{Dir: t.TempDir()})
	must(t, err)
	return m
}

// found makes m the authority, east, of a new federation.
func found(t *testing.T, m *membership.Membership) {
	t.Helper()
	_, err := m.Found(membership.FoundRequest{Cluster: "east", Federation: "fed.test", Gateways: []string{"127.0.0.1:1"}})
	must(t, err)
}

// exporting returns the view of a cluster that exports shop/reviews.
func exporting() catalog.View {
	name := mesh.ServiceName{Namespace: "shop", Name: "reviews"}
	service := &mesh.Service{Name: name, Export: &mesh.Export{}, Ports: []mesh.Port{{Number: 80, TargetPort: 8080, Protocol: mesh.HTTP}}}
	trust := &mesh.Trust{Self: "west", Federation: "fed.test", Members: []mesh.Member{{Name: "west", Incarnation: 1, Namespaces: []string{"shop"}}}}
	return catalog.View{Trust: trust, Services: immutable.From(map[mesh.ServiceName]*mesh.Service{name: service})}
}

func TestChecks(t *testing.T) {
	refused := exporting()
	refused.Trust = &mesh.Trust{Self: "west", Members: []mesh.Member{{Name: "west"}}}
	now := time.Now()
	heard := func(ago time.Duration) []members.Contact {
		return contacts([]streams.PeerStatus{{Cluster: "east", LastSeen: now.Add(-ago)}})
	}
	told := func(calls, pulse time.Duration) map[mesh.ClusterName]stream.Status {
		return map[mesh.ClusterName]stream.Status{"east": {
			Asked: 5 * time.Second, Period: 5 * time.Second, Told: now.Add(-calls), Pulse: &observe.Pulse{At: now.Add(-pulse)},
		}}
	}
	tests := []struct {
		reason string
		got    health.Check
		want   health.Status
		text   string
	}{
		{"exported", checkExports(catalog.From(exporting())), health.OK, "exported services: 1"},
		{"not granted", checkExports(catalog.From(refused)), health.Warn, "Service shop/reviews"},
		{"streams up", checkStreams(contacts([]streams.PeerStatus{{Cluster: "east", Connected: true}})), health.OK, ""},
		{"calls told", checkTelling(map[mesh.ClusterName]stream.Status{"east": {Connected: true, Asked: 5 * time.Second, Period: 9 * time.Second}, "west": {}}), health.OK, ""},
		{"calls not told", checkTelling(map[mesh.ClusterName]stream.Status{"east": {Connected: true, Refused: true}, "west": {Connected: true, Rest: 3}}), health.Warn, `cluster "west" omits metrics for its 3`},
		{"calls told seldom", checkTelling(map[mesh.ClusterName]stream.Status{"east": {Connected: true, Asked: 2 * time.Second, Period: 21 * time.Second}}), health.Warn, `"east" sends metrics every 21s instead of every 2s`},
		{"all new", checkFresh(heard(5*time.Second), told(5*time.Second, 80*time.Second), now), health.OK, ""},
		{"an old catalogue", checkFresh(heard(2*time.Minute), told(5*time.Second, 80*time.Second), now), health.Warn, `"east": services last updated 2m0s ago`},
		{"all old", checkFresh(heard(2*time.Minute), told(20*time.Second, 95*time.Second), now), health.Warn, `services last updated 2m0s ago, metrics last updated 20s ago, health summary last updated 1m35s ago`},
		{"never heard", checkFresh(contacts([]streams.PeerStatus{{Cluster: "east"}}), nil, now), health.OK, ""},
		{"clocks agree", checkClock(contacts([]streams.PeerStatus{{Cluster: "east", Connected: true, Ahead: -5 * time.Second}, {Cluster: "west", Ahead: time.Hour}})), health.OK, ""},
		{"a clock behind", checkClock(contacts([]streams.PeerStatus{{Cluster: "east", Connected: true, Ahead: -6 * time.Second}})), health.Warn, `"east" is 6s behind this one's`},
		{"a clock an hour ahead", checkClock(contacts([]streams.PeerStatus{{Cluster: "east", Connected: true, Ahead: time.Hour}, {Cluster: "west", Connected: true, Ahead: 7 * time.Second}})), health.Fail, `"east" is 1h0m0s ahead of this one's`},
		{"a stream down", checkStreams(contacts([]streams.PeerStatus{{Cluster: "east", LastError: "refused"}})), health.Warn, `no stream from cluster "east": refused`},
		{"the gravest finding first", checkStreams(contacts([]streams.PeerStatus{{Cluster: "east", Connected: true, Findings: []mesh.Finding{
			{Level: mesh.LevelWarning, Object: "Service a/a"}, {Level: mesh.LevelError, Object: "Service a/b", Message: "left out"},
		}}})), health.Warn, "2 findings in the catalogue of cluster \"east\", the first: Service a/b: left out"},
	}
	for _, tt := range tests {
		if tt.got.Status != tt.want || tt.text != "" && !strings.Contains(tt.got.Message, tt.text) || (tt.got.Status == health.OK) != (tt.got.Hint == "") {
			t.Errorf("%s: %+v, want %s with %q, and a hint where it is not ok", tt.reason, tt.got, tt.want, tt.text)
		}
	}
}

// TestCheckRoot: the end of the root that signs is announced a year ahead, and is an alarm when certificates would end early.
func TestCheckRoot(t *testing.T) {
	m := open(t)
	found(t, m)
	d := m.Roster().Current()
	for left, want := range map[time.Duration]health.Status{
		ca.RootLife - time.Hour: health.OK, rootWarn + time.Hour: health.OK, rootWarn - time.Hour: health.Warn, ca.IntermediateLife - time.Hour: health.Fail, -time.Hour: health.Fail,
	} {
		check := checkRoot(d, d.Roots[0].Certificate.NotAfter.Add(-left))
		if check.Status != want || (check.Hint == "") != (want == health.OK) {
			t.Errorf("%v before its end: %+v, want %s", left, check, want)
		}
	}
}

// TestCheckRotation: who holds a rotation up is named once it has waited for long.
func TestCheckRotation(t *testing.T) {
	waiting := []rotation.Waiting{{Cluster: "north", Laggard: rotation.Laggard{Proxy: "shop/ratings-2", Message: "its Envoy is away"}}, {Cluster: "west"}}
	for _, test := range []struct {
		gate   rotation.Gate
		waited time.Duration
		want   string
	}{
		{rotation.Gate{Waiting: waiting}, rotationQuiet, `5 minutes for shop/ratings-2 of cluster "north" (its Envoy is away) and 1 more`},
		{rotation.Gate{Waiting: waiting[1:]}, time.Hour, `60 minutes for cluster "west"`},
		{rotation.Gate{Waiting: waiting}, rotationQuiet - 1, ""},
		{rotation.Gate{Waiting: waiting, Open: true, Late: true}, time.Hour, ""},
		{rotation.Gate{}, time.Hour, ""},
	} {
		got := ""
		for _, check := range checkRotation(test.gate, test.waited) {
			got += check.Message
		}
		if (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
			t.Errorf("after %v: %q, want %q", test.waited, got, test.want)
		}
	}
}

// troubled has a failed bundle endpoint and a discarded document.
type troubled struct{}

func (troubled) Links() []trustlink.LinkStatus { return nil }
func (troubled) EndpointFault() error          { return errors.New("address in use") }
func (troubled) Gate(time.Time) rotation.Gate  { return rotation.Gate{} }
func (troubled) Dropped() ([]authority.Dropped, error) {
	return []authority.Dropped{{Change: "west evicted"}}, nil
}

func TestAlarmsOmitOrdinaryWarnings(t *testing.T) {
	c := &Checker{
		Membership: open(t), Refusals: &Refusals{}, Links: troubled{}, Authority: troubled{},
		Document: func() streams.DocumentVersion { return streams.DocumentVersion{} },
		Exports:  func() catalog.Exports { return catalog.Exports{} },
		Contacts: func() []members.Contact {
			return contacts([]streams.PeerStatus{{Cluster: "west", LastError: "refused"}})
		},
		Metrics:         func() map[mesh.ClusterName]stream.Status { return nil },
		Resolved:        func() *mesh.Trust { return nil },
		CatchUpFailures: func() map[mesh.ClusterName]error { return nil },
		Unresolved:      func() map[string]error { return nil },
		OneWay:          func(time.Time) hubrelay.OneWay { return hubrelay.OneWay{} },
	}
	warnings := func(checks []health.Check) (ids []string) {
		for _, check := range checks {
			if check.Status == health.Warn {
				ids = append(ids, check.ID)
			}
		}
		return ids
	}
	if got, want := warnings(c.Checks()), []string{"streams", idEndpoint, idDropped}; !slices.Equal(got, want) {
		t.Errorf("Checks warns of %q, want %q", got, want)
	}
	if got, want := warnings(c.Alarms()), []string{idEndpoint, idDropped}; !slices.Equal(got, want) {
		t.Errorf("Alarms warns of %q, want %q", got, want)
	}
}

func TestVerifyWarnsOfAuthorityWithoutBackup(t *testing.T) {
	records, err := authority.Open(membership.Config{Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler)})
	must(t, err)
	found(t, records.Membership)
	none := func() []mesh.ClusterName { return nil }
	v := &Verifier{
		Membership: records.Membership, Audit: records.Audit, Missing: none, Holders: none,
		Contacts: func() []members.Contact { return nil },
		Proxies:  func() rotation.Proxies { return rotation.Proxies{} },
	}
	checks, pairs, err := v.Verify(t.Context(), nil)
	must(t, err)
	failed := slices.DeleteFunc(checks, func(c health.Check) bool { return c.Status == health.OK })
	if len(pairs) > 0 || len(failed) != 1 || failed[0].ID != "recovery" || failed[0].Status != health.Warn {
		t.Errorf("Verify = %+v and handshakes %+v, want only a recovery warning", failed, pairs)
	}
}
