package spiffe

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// TestUsage: what may be in use, second after second. Holdings are written as certificate and bundles, "-" is none.
func TestUsage(t *testing.T) {
	type event struct {
		at int // seconds
		do string
	}
	tests := []struct {
		why     string
		present string // bundles
		events  []event
		at      int
		want    string
	}{
		{"no client: nothing is in use, and nobody lacks the present bundles", "B", nil, 0, " | B"},
		{"nothing is known to be trusted yet", "-", nil, 0, " | "},
		{"a stream that was sent nothing has nothing", "B", []event{{0, "open"}}, 0, " | B"},
		{"a client has what was sent", "A", []event{{0, "open"}, {0, "send 1 a A"}}, 100, "a | A"},
		{"new bundles that were not sent yet", "B", []event{{0, "open"}, {0, "send 1 a A"}}, 100, "a | "},
		{"new bundles that one of two was sent", "B", []event{{0, "open"}, {0, "open"}, {0, "send 1 a A"}, {0, "send 2 a A"}, {1, "send 1 a B"}}, 100, "a | "},
		{"new bundles that were just sent", "B", []event{{0, "open"}, {0, "send 1 a A"}, {10, "send 1 a B"}}, 14, "a | "},
		{"5 s later they count", "B", []event{{0, "open"}, {0, "send 1 a A"}, {10, "send 1 a B"}}, 15, "a | B"},
		{"the certificate before the last is in use for as long", "A", []event{{0, "open"}, {0, "send 1 a A"}, {10, "send 1 b A"}}, 14, "a b | A"},
		{"and not for longer", "A", []event{{0, "open"}, {0, "send 1 a A"}, {10, "send 1 b A"}}, 15, "b | A"},
		{"a client that has gone may come back for 30 s", "A", []event{{0, "open"}, {0, "send 1 a A"}, {10, "end 1"}}, 39, "a | A"},
		{"then it is no more", "A", []event{{0, "open"}, {0, "send 1 a A"}, {10, "end 1"}}, 40, " | A"},
		{"one that was gone when others were sent new bundles", "B", []event{{0, "open"}, {0, "send 1 a A"}, {10, "end 1"}, {11, "open"}, {11, "send 2 b B"}}, 39, "a b | "},
		{"a client of bundles alone has no certificate", "A", []event{{0, "open"}, {0, "send 1 - A"}}, 0, " | A"},
		{"clients of an earlier server", "A", []event{{0, "left a A"}}, 29, "a | A"},
		{"a shorter wait does not end a longer one", "A", []event{{0, "open"}, {0, "open"}, {0, "send 1 a A"}, {0, "send 2 a A"}, {1, "end 1"}, {2, "send 2 b A"}}, 30, "a b | A"},
	}
	for _, test := range tests {
		t.Run(test.why, func(t *testing.T) {
			certificates := map[string]*Certificate{"a": {Serial: "a"}, "b": {Serial: "b"}}
			bundles := map[string]*Bundles{"A": {Versions: []string{"A"}}, "B": {Versions: []string{"B"}}}
			start := time.Unix(1e9, 0)
			u := newUsage()
			for _, e := range test.events {
				var id uint64
				var h holding
				now := start.Add(time.Duration(e.at) * time.Second)
				words := strings.Fields(e.do)
				if len(words) > 2 {
					h = holding{certificates[words[len(words)-2]], bundles[words[len(words)-1]]}
				}
				if len(words) > 1 {
					_, _ = fmt.Sscan(words[1], &id)
				}
				switch words[0] {
				case "open":
					u.open()
				case "send":
					u.sent(id, h, now)
				case "end":
					u.end(id, now)
				case "left":
					u.left(h, now)
				}
			}
			serials, versions := u.report(bundles[test.present], start.Add(time.Duration(test.at)*time.Second))
			if got := strings.Join(serials, " ") + " | " + strings.Join(versions, " "); got != test.want {
				t.Errorf("in use %q, want %q", got, test.want)
			}
		})
	}
}
