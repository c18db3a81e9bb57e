package sourcelimit

import (
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestOnlyAQuietGatewayIsNotCounted(t *testing.T) {
	for _, c := range []struct {
		why            string
		total          int
		limiting, want bool
	}{
		{"quiet", 249, false, false},
		{"not quiet", 250, false, true},
		{"a limited source must be released", 0, true, true},
		{"the total is unknown", -1, false, true},
	} {
		p := pace{burst: maxBurst}
		if got := p.due(time.Now(), c.total, c.limiting); got != c.want {
			t.Errorf("%s: a count is due: %t, want %t", c.why, got, c.want)
		}
	}
}

func TestFloodIsCountedBeforeItDoublesItsShare(t *testing.T) {
	for rate := 1000; rate <= fastestFlood; rate += 1000 {
		for delay := time.Duration(0); delay < time.Second; delay += 7 * time.Millisecond {
			p, now := pace{burst: maxBurst}, time.Unix(0, 0)
			begins := now.Add(delay)
			total := 0
			for counted := false; !counted || total <= maxBurst; {
				now = now.Add(p.pause(total))
				total = int(max(0, now.Sub(begins)) * time.Duration(rate) / time.Second)
				counted = p.due(now, total, false)
			}
			if total > 2*maxBurst {
				t.Fatalf("%d connections per second after %s: counted at %d, want at most %d", rate, delay, total, 2*maxBurst)
			}
		}
	}
}

func TestSocketTotalIsReadRepeatedly(t *testing.T) {
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	sockstat, err := unix.Open("/proc/net/sockstat", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Close(sockstat) }()
	for range 2 {
		if got := socketsInUse(sockstat, -1); got < 1 {
			t.Errorf("got %d sockets, want at least the listener", got)
		}
	}
	if got := socketsInUse(-1, -1); got != -1 {
		t.Errorf("got %d sockets without the file, want -1", got)
	}
}
