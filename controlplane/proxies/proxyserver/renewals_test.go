package proxyserver

import (
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/controlplane/telemetry/event"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/identity"
)

func TestOnlyRenewalsAreHidden(t *testing.T) {
	proxy := mesh.ObjectName{Kind: event.KindProxy, Namespace: "shop", Name: "web-1"}
	events := map[string]event.Event{
		"lost":    {Type: event.Warning, Reason: event.Disconnected, Object: proxy, Message: "lost"},
		"stopped": {Type: event.Normal, Reason: event.Disconnected, Object: proxy, Message: "stopped"},
		"back":    {Type: event.Normal, Reason: event.Connected, Object: proxy, Message: "back"},
	}
	for _, c := range []struct{ why, steps, want string }{
		{"a renewal", "issue lost back", ""},
		{"a renewal on a slow node", "issue 5s lost 10s back", ""},
		{"another replica reports the renewal late", "lost 1s issue 5s back", ""},
		{"two renewals", "issue lost back issue lost back", ""},
		{"a crash", "lost", "lost"},
		{"a crash and a quick restart", "lost back", "lost back"},
		{"a restart that gets a new certificate", "lost 3s issue back", "lost back"},
		{"no return after a renewal", "issue lost", "lost"},
		{"a late return after a renewal", "issue lost 20s back", "lost back"},
		{"a crash just after a renewal", "issue lost back lost back", "lost back"},
		{"a crash just after the first connection", "issue back lost back", "back lost back"},
		{"a crash long after a renewal whose reconnection went unnoticed", "issue 1m lost back", "lost back"},
		{"the application's certificate", "application lost back", "lost back"},
		{"a shutdown just after a renewal", "issue stopped", "stopped"},
	} {
		var (
			f    renewalFilter
			got  []string
			next time.Time
			now  = time.Unix(1e9, 0)
		)
		apply := func(in ...event.Event) {
			var out []event.Event
			out, next = f.Apply(now, in)
			for _, e := range out {
				got = append(got, e.Message)
			}
		}
		for step := range strings.FieldsSeq(c.steps + " 1m") {
			if e, ok := events[step]; ok {
				apply(e)
			} else if pause, err := time.ParseDuration(step); err == nil {
				end := now.Add(pause)
				for !next.IsZero() && !next.After(end) {
					now = next
					apply()
				}
				now = end
			} else {
				record := identity.Record{ProxyID: mesh.ProxyID{Kind: mesh.Sidecar, Namespace: "shop", Instance: "web-1"}}
				f.Issued(now, identity.Issued{Record: record, Application: step == "application"})
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s (%s): got the events %q, want %q", c.why, c.steps, got, c.want)
		}
		if apply(); len(f.held)+len(f.issued) > 0 {
			t.Errorf("%s: the filter retains %v and %v", c.why, f.held, f.issued)
		}
	}
}
