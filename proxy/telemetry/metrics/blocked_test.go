package metrics

import (
	"fmt"
	"testing"
	"time"

	"isthmus.dev/isthmus/mesh/traffic"
)

func TestBlockedAddressesAreLimited(t *testing.T) {
	blocked, now := Blocked{}, time.Now()
	name := func(at time.Time, address string) string {
		tags := map[string]string{traffic.TagService: "tcp/" + traffic.BlackHole, traffic.TagAddress: address}
		series, _, err := traffic.Read(traffic.Party{}, traffic.SourceScope+".closed", tags)
		if err != nil || series.Validate() != nil {
			t.Fatalf("%s: %v, %v", address, err, series.Validate())
		}
		moved := []Moved{{Series: series}}
		blocked.Limit(at, moved)
		if got := moved[0].Plain("destination_service_name"); got != traffic.BlackHole {
			t.Errorf("%s has the destination_service_name %s", address, got)
		}
		return traffic.DisplayName(moved[0].Service)
	}
	want := func(at time.Time, address, want string) {
		t.Helper()
		if got := name(at, address); got != want {
			t.Errorf("%s is counted as %s, want %s", address, got, want)
		}
	}
	want(now, "240.240.0.1:81", traffic.BlackHole)
	want(now, "[2001:db8::1]:443", "[2001:db8::1]:443")
	for port := 1; port < maxBlocked; port++ {
		address := fmt.Sprint("192.0.2.1:", port)
		want(now, address, address)
	}
	want(now, "192.0.2.2:80", traffic.BlackHole)
	want(now, "192.0.2.1:1", "192.0.2.1:1")
	want(now.Add(blockedIdle+time.Second), "192.0.2.2:80", "192.0.2.2:80")
}
