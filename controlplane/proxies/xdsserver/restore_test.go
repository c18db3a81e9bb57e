package xdsserver

import (
	"sync/atomic"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

func TestRestoreLeavesRunningProxiesAlone(t *testing.T) {
	for _, westResponds := range []bool{true, false} {
		p := newPlane(t, nil)
		publish := func(number string, trust mesh.Trust, remote map[mesh.ClusterName]*mesh.Catalogue) {
			trust.Self, trust.Federation, trust.AnchorPEM = "east", "demo.isthmus.internal", []byte(number+" ")
			catalogues := immutable.Map[mesh.ClusterName, mesh.Catalogue]{}.With(remote)
			p.snapshot.Store(&world.Snapshot{Ready: true, Trust: &trust, Identity: &trust, Remote: catalogues})
			p.changed.Ring()
		}
		publish("1", mesh.Trust{Unconfirmed: []mesh.ClusterName{"west"}}, nil)
		running, _ := p.open("running")
		p.say(running, anchor("newer than the backup"))
		var served atomic.Bool
		go func() {
			_, _ = running.Header()
			served.Store(true)
		}()
		started, _ := p.open("started")
		p.say(started, anchor())
		p.say(started, xds.Request{TypeURL: xds.SecretType, Nonce: p.hear(started, 1).Nonce})

		confirmed := mesh.Trust{Members: []mesh.Member{{Name: "west"}}}
		publish("2", confirmed, nil)
		p.hear(started, 2)
		time.Sleep(2 * restorePoll)
		if served.Load() {
			t.Fatal("a running proxy was served before the catalogue of west had arrived")
		}
		if westResponds {
			publish("2", confirmed, map[mesh.ClusterName]*mesh.Catalogue{"west": {Cluster: "west"}})
		} else {
			p.clock.Add(int64(catalogueWait.Seconds()))
		}
		p.hear(running, 2)
	}
}
