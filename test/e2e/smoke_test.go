//go:build smoke

package e2e

import (
	"fmt"
	"sync"
	"testing"
)

// TestRotationUnderLoad is the short form of TestRotation: one planned rotation, with handshakes before, during and after it.
func TestRotationUnderLoad(t *testing.T) {
	d := up(t)
	d.forbidReuse(t)
	old, before := d.trustStatus(t).Roots[0].RootID, d.handshakes(t)
	stop := sync.OnceValue(d.handshake(t, handshakeRate))
	defer stop()
	moreHandshakes := func() {
		want := d.handshakes(t)["handshake"] + 20*handshakeRate
		eventually(t, deadline, func() string {
			if got := d.handshakes(t)["handshake"]; got < want {
				return fmt.Sprintf("Envoys count %d handshakes, want %d", got, want)
			}
			return ""
		})
	}
	moreHandshakes()
	t.Log(d.trust(t, "done", "rotate", "--soak", "1s"))
	moreHandshakes()
	t.Log(stop())
	if now := d.trustStatus(t); len(now.Roots) != 1 || now.Roots[0].RootID == old {
		t.Errorf("the roots are %v, want one that is not %s", now.Roots, old)
	}
	d.noTLSErrorsSince(t, before)
}
