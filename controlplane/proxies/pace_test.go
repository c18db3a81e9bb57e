package proxies

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/mesh"
)

func TestReconnectingProxiesShareALook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const proxies, seconds = 2000, 20
		f := follow(t, false)
		id := func(i int) mesh.ProxyID {
			return mesh.ProxyID{Kind: mesh.EastWest, Namespace: mesh.SystemNamespace, Instance: fmt.Sprint(i)}
		}
		for i := range proxies {
			f.given(id(i))
		}
		for i := range proxies {
			f.says(id(i))
			time.Sleep(seconds * time.Second / proxies)
		}
		time.Sleep(6 * time.Second) // for the handshakes
		f.follower.mu.Lock()
		defer f.follower.mu.Unlock()
		if looks, drained := f.follower.uptake.looks, f.follower.given.Drained; looks > 4*seconds || drained != proxies {
			t.Errorf("%d looks found %d drained proxies, want at most %d looks and %d proxies", looks, drained, 4*seconds, proxies)
		}
	})
}
