package meter

import (
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"isthmus.dev/isthmus/test/kit/golden"
)

// scene is a mesh whose west has just begun to fail.
func scene() []Live {
	rows := func(n uint64) Rows {
		return Rows{
			reviews:             {Requests: 20 * n, Retries: n / 5, Took: took(20 * n), Answers: map[Server]uint64{{"west", "reviews-v1"}: 8 * n, {"west", "reviews-v2"}: 5 * n, {"north", "reviews-v1"}: 7 * n}},
			ledger:              {Requests: 20 * n, Errors: n, Answers: map[Server]uint64{{"west", "ledger-v1"}: 19 * n}},
			{"shop", "ratings"}: {Answers: map[Server]uint64{{"east", "ratings-v1"}: n}},
		}
	}
	all := rows(1000).with(Rows{{"strangers", "web"}: {Requests: 3, Errors: 1, Answers: map[Server]uint64{{"c4", "web"}: 2}}})
	p := Point{}.Next(begin, map[string]Told{"east": {All: all, Span: time.Minute, Now: rows(100), Seconds: 10}})
	return p.Rows([]Service{{"shop", "ratings"}, reviews, ledger, {"shop", "inventory"}})
}

func TestTable(t *testing.T) {
	for _, tc := range []struct {
		name   string
		layout Layout
	}{
		{"narrow", Layout{Width: 79}},
		{"wide", Layout{Width: 139}},
		{"unlimited", Layout{}},
		{"color", Layout{Width: 79, Color: true}},
		{"tiny", Layout{Width: 40}},
		{"crowded", Layout{Width: 79, Clusters: []string{"east", "west", "north", "c4", "c5"}}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			l := tc.layout
			l.Namespace = "shop"
			if l.Clusters == nil {
				l.Clusters = []string{"east", "west", "north"}
			}
			lines := Table(scene(), l)
			for _, line := range lines {
				if n := utf8.RuneCountInString(strings.NewReplacer("\x1b[31m", "", "\x1b[33m", "", "\x1b[0m", "").Replace(line)); l.Width > 0 && n > l.Width {
					t.Errorf("%d characters, want at most %d: %q", n, l.Width, line)
				}
			}
			golden.Compare(t, "testdata/"+tc.name+".txt", []byte(strings.ReplaceAll(strings.Join(lines, "\n")+"\n", "\x1b", "<ESC>")))
		})
	}
}

func TestNumbers(t *testing.T) {
	for n, want := range map[uint64]string{0: "0", 999: "999", 1000: "1,000", 1234567: "1,234,567"} {
		if got := grouped(n); got != want {
			t.Errorf("grouped(%d) = %s, want %s", n, got, want)
		}
	}
	for ms, want := range map[float64]string{0: "<1ms", 1.05: "1ms", 9999: "9999ms", 10_000: "10s"} {
		if got := milliseconds(ms); got != want {
			t.Errorf("milliseconds(%v) = %s, want %s", ms, got, want)
		}
	}
}
