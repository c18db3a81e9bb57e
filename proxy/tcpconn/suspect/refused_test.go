//go:build integration

package suspect

import (
	"testing"
	"time"
)

// refuseFor reports a refused connection each second. Probes end at once.
func (r *run) refuseFor(d time.Duration) *run {
	for end := r.now.Add(d); r.now.Before(end); r.now = r.now.Add(probeSpacing) {
		for _, p := range append(r.failed(r.now, failure{peer: peer{address: gatewayAddress}}), r.scan(r.now, nil)...) {
			r.probed(result{peer: p.peer, answered: r.alive[p.peer]})
			r.probes++
		}
	}
	if next, changed := r.marks(); changed {
		r.latest = next
	}
	return r
}

func TestRefusingGatewayIsSuspectedButNotAbandoned(t *testing.T) {
	r := newRun(gateway)
	r.closed = true
	r.refuseFor(probeSpacing).want(t, "suspect gateway")
	r.refuseFor(2*abandonAfter).want(t, "suspect gateway")
	r.pass(probeTimeout).want(t, "abandon gateway") // it has gone silent
	r.alive[gateway.peer] = true
	r.pass(probeSpacing).want(t, "")
}

func TestRefusalAloneIsNoVerdict(t *testing.T) {
	r := newRun(gateway)
	r.alive[gateway.peer] = true
	r.refuseFor(probeSpacing).want(t, "")
	if again := r.failed(r.now.Add(-time.Millisecond), failure{peer: gateway.peer}); r.probes != 1 || len(again) > 0 {
		t.Errorf("%d probes, and %d more within a second; want one in all", r.probes, len(again))
	}
}
