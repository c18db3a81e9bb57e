package resolve

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/bell"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/store"
)

func TestBook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, err := store.Open(t.TempDir() + "/gateways")
		if err != nil {
			t.Fatal(err)
		}
		gateways, err := document.ParseGateways([]string{"192.0.2.1:1", "west.example.com:1"})
		if err != nil {
			t.Fatal(err)
		}
		trust := &mesh.Trust{Self: "east", Members: []mesh.Member{{Name: "west", Gateways: gateways}}}
		var answer atomic.Value // addresses; none: the name server hangs
		answer.Store("")
		config := Config{Dir: dir, Trust: func() *mesh.Trust { return trust }, Watch: new(bell.Bell).Watch, Log: slog.Default()}
		config.Lookup = func(ctx context.Context, _ string) (out []netip.Addr, _ error) {
			for _, a := range strings.Fields(answer.Load().(string)) {
				out = append(out, netip.MustParseAddr(a))
			}
			if out == nil {
				<-ctx.Done()
			}
			return out, ctx.Err()
		}
		at := func(b *Book) (out []netip.Addr) {
			for _, g := range b.Trust().Members[0].Gateways {
				out = append(out, g.Address.Addr())
			}
			return out
		}
		b := Open(config)
		go b.Run(t.Context())
		for _, step := range []struct {
			why, answer, want string
			failed            int
		}{
			{"never found", "", "[192.0.2.1]", 1},
			{"found, each address once", "192.0.2.3 ::ffff:192.0.2.2 192.0.2.1", "[192.0.2.1 192.0.2.2 192.0.2.3]", 0},
			{"it has moved", "192.0.2.4", "[192.0.2.1 192.0.2.4]", 0},
			{"the name server hangs", "", "[192.0.2.1 192.0.2.4]", 1},
			{"it blocks the name", "0.0.0.0", "[192.0.2.1 192.0.2.4]", 1},
		} {
			answer.Store(step.answer)
			time.Sleep(every + patience)
			synctest.Wait()
			if got, again := fmt.Sprint(at(b)), fmt.Sprint(at(Open(config))); got != step.want || again != step.want || len(b.Failed()) != step.failed {
				t.Errorf("%s: %s, after a restart %s, failed %v; want %s and %d", step.why, got, again, b.Failed(), step.want, step.failed)
			}
		}
		many := ""
		for i := range 200 {
			many += fmt.Sprint(" 198.51.100.", i)
		}
		answer.Store(many)
		time.Sleep(every + patience)
		if n := len(at(b)); n != maxAddresses {
			t.Errorf("of 200 addresses %d are taken, want %d", n, maxAddresses)
		}
	})
}

func TestOnlyNamesWithoutAnAnswerAreLeftToTheProxy(t *testing.T) {
	gateways, err := document.ParseGateways([]string{
		"192.0.2.1:1", "known.example.com:1", "unknown.example.com:1", "local.example.com:1", "unknown.example.net:1",
	})
	if err != nil {
		t.Fatal(err)
	}
	dir, err := store.Open(t.TempDir() + "/gateways")
	if err != nil {
		t.Fatal(err)
	}
	trust := &mesh.Trust{Self: "east", Members: []mesh.Member{{Name: "west", Gateways: gateways}}}
	b := Open(Config{Dir: dir, Trust: func() *mesh.Trust { return trust }, Log: slog.Default()})
	b.config.Lookup = func(_ context.Context, name string) ([]netip.Addr, error) {
		if address := map[string]string{"known.example.com": "192.0.2.2", "local.example.com": "127.0.0.1"}[name]; address != "" {
			return []netip.Addr{netip.MustParseAddr(address)}, nil
		}
		return nil, fmt.Errorf("no such host %s", name)
	}
	b.round(t.Context(), trust, false, true)
	for proxy, want := range map[string]string{"": "[]", "http://proxy.example.com": "[unknown.example.com:1]"} {
		for name, value := range map[string]string{"HTTPS_PROXY": proxy, "NO_PROXY": ".example.net"} {
			t.Setenv(name, value)
			t.Setenv(strings.ToLower(name), value)
		}
		announced, err := b.Resolve(t.Context(), gateways[2])
		if got := b.Unresolved("west"); fmt.Sprint(got) != want || fmt.Sprint(announced) != want || (err != nil) != (proxy == "") {
			t.Errorf("with the proxy %q: listed %v, announced %v (%v); want %s", proxy, got, announced, err, want)
		}
	}
}
