package observe

import (
	"reflect"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/peer/observepb"
)

// lively is the pulse of a cluster of 1,000 proxies with something wrong.
func lively() *Pulse {
	return &Pulse{
		At: start, Services: &PulseServices{Well: 190, Failing: 1, Unanswered: 2}, Proxies: &PulseProxies{Synced: 1000, Behind: 3},
		Calls: &PulseCalls{Number: 60_000, Failed: 130, P99: 180 * time.Millisecond}, Findings: &PulseFindings{Warnings: 12},
		CertificateEnds: start.Add(7 * time.Hour), IntermediateEnds: start.AddDate(0, 2, 0), RootEnds: start.AddDate(9, 0, 0),
	}
}

// TestPulse: what a cluster says is what others take, with the age by their own clocks.
func TestPulse(t *testing.T) {
	wire := lively().Wire()
	wire.Ago = 20
	for why, now := range map[string]time.Time{
		"the same clock": start, "a clock an hour ahead": start.Add(time.Hour), "a clock an hour behind": start.Add(-time.Hour),
	} {
		want := lively()
		want.At = now.Add(-20 * time.Second)
		want.CertificateEnds, want.IntermediateEnds, want.RootEnds = want.CertificateEnds.Local(), want.IntermediateEnds.Local(), want.RootEnds.Local()
		got, err := ReadPulse(now, wire)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v, want %+v", why, got, err, want)
		}
		if got.Stale(now) || got.Stale(now.Add(69*time.Second)) || !got.Stale(now.Add(71*time.Second)) {
			t.Errorf("%s: it is not stale after three periods of 30 s", why)
		}
	}
	if got, err := ReadPulse(start, &observepb.Pulse{}); err != nil || !reflect.DeepEqual(got, &Pulse{At: start}) {
		t.Errorf("of a cluster that knows nothing of itself: %+v, %v", got, err)
	}
	well := lively()
	well.Services, well.Proxies = &PulseServices{Well: 193}, &PulseProxies{Synced: 1003}
	usual, most := proto.Size(&observepb.ObserveResponse{Pulse: well.Wire()}), proto.Size(&observepb.ObserveResponse{Pulse: lively().Wire()})
	t.Logf("a pulse: %d bytes; with something wrong everywhere %d", usual, most)
	if usual > 44 || most > 50 {
		t.Errorf("a pulse has %d and %d bytes, want 44 and 50 at most", usual, most)
	}
}

// TestImpossiblePulse: one number that cannot be is enough to take none of the others.
func TestImpossiblePulse(t *testing.T) {
	for why, change := range map[string]func(*observepb.Pulse){
		"more failed calls than calls": func(p *observepb.Pulse) { p.Calls.Failed = p.Calls.Number + 1 },
		"more calls than ever":         func(p *observepb.Pulse) { p.Calls.Number = 1 << 60 },
		"a request of a day":           func(p *observepb.Pulse) { p.Calls.P99Ms = 86_400_000 },
		"a billion services":           func(p *observepb.Pulse) { p.Services.Well = 1e9 },
		"a billion proxies":            func(p *observepb.Pulse) { p.Proxies.Behind = 1e9 },
		"a billion findings":           func(p *observepb.Pulse) { p.Findings.Errors = 1e9 },
		"a root for ever":              func(p *observepb.Pulse) { p.RootEnds = 1 << 31 },
		"an hour ago":                  func(p *observepb.Pulse) { p.Ago = 3600 },
	} {
		p := lively().Wire()
		change(p)
		if got, err := ReadPulse(start, p); err == nil {
			t.Errorf("%s is taken: %+v", why, got)
		}
	}
}

// FuzzPulse: whatever a member sends, what is taken of it can be.
func FuzzPulse(f *testing.F) {
	f.Add(encode(lively().Wire()))
	f.Add(encode(&observepb.Pulse{Calls: &observepb.Pulse_Calls{}}))
	f.Fuzz(func(t *testing.T, raw []byte) {
		wire := &observepb.Pulse{}
		if proto.Unmarshal(raw, wire) != nil {
			return
		}
		p, err := ReadPulse(start, wire)
		if err != nil {
			return
		}
		if p.At.After(start) || start.Sub(p.At) > 2*PulsePeriod || p.Calls != nil && p.Calls.Failed > p.Calls.Number {
			t.Fatalf("%v is taken as %+v", wire, p)
		}
		if p.CertificateEnds.Year() > 2600 || p.IntermediateEnds.Year() > 2600 || p.RootEnds.Year() > 2600 {
			t.Fatalf("%v ends as %+v", wire, p)
		}
		again := p.Wire()
		if again.Ago = wire.Ago; proto.Size(again) > proto.Size(wire) {
			t.Fatalf("%v became longer: %v", wire, again)
		}
	})
}
