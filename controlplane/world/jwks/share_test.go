package jwks

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// addresses returns n addresses with a prefix, each with the longest timeout.
func addresses(prefix string, n int) []request {
	var out []request
	for i := range n {
		out = append(out, request{fmt.Sprintf("https://%s.example/%03d", prefix, i), 30 * time.Second})
	}
	return out
}

func TestNamespaceCannotFillTheTable(t *testing.T) {
	s := schedule{}
	s.share(map[string][]request{"aaa": addresses("a", MostSources)})
	// The greedy namespace also names the other one's address, last.
	_, over := s.share(map[string][]request{"aaa": append(addresses("a", MostSources), addresses("z", 1)...), "shop": addresses("z", 3)})
	for _, r := range addresses("z", 3) {
		if s[r.at] == nil {
			t.Errorf("%s is not fetched", r.at)
		}
	}
	var want []string
	for _, r := range addresses("a", MostSources)[MostSources-3:] {
		want = append(want, r.at)
	}
	if len(s) != MostSources || !slices.Equal(over, want) {
		t.Errorf("%d addresses are fetched and %v are not, want %d and %v", len(s), over, MostSources, want)
	}
}

// longestGaps runs a schedule for two hours in which every fetch of a slow address times out. It returns the longest time for which
// each address was not fetched.
func longestGaps(s schedule, slow func(at string) bool) map[string]time.Duration {
	start := time.Unix(1e9, 0)
	end := start.Add(2 * time.Hour)
	gaps, last, ends := map[string]time.Duration{}, map[string]time.Time{}, map[string]time.Time{}
	for at := range s {
		last[at] = start
	}
	for now := start; now.Before(end); now = now.Add(5 * time.Second) {
		for at, ended := range ends {
			if !ended.After(now) {
				s.answered(at, "keys", map[bool]string{true: "timeout"}[slow(at)], now)
				delete(ends, at)
			}
		}
		ask, _ := s.due(now)
		for _, at := range ask {
			gaps[at], last[at], ends[at] = max(gaps[at], now.Sub(last[at])), now, now
			if slow(at) {
				ends[at] = now.Add(s[at].timeout)
			}
		}
	}
	for at := range s {
		gaps[at] = max(gaps[at], end.Sub(last[at]))
	}
	return gaps
}

func TestSlowIssuersDoNotStarveOthers(t *testing.T) {
	fast := addresses("z", 1)
	slow := func(at string) bool { return at != fast[0].at }
	for _, c := range []struct {
		why   string
		named map[string][]request
		limit time.Duration
	}{
		{"another namespace waits for one fetch at most", map[string][]request{"aaa": addresses("a", 200), "shop": fast}, refresh + 40*time.Second},
		{"within a namespace the longest overdue comes first", map[string][]request{"shop": append(addresses("a", 60), fast...)}, refresh + 61*30*time.Second/mostAtOnce},
	} {
		s := schedule{}
		s.share(c.named)
		if gap := longestGaps(s, slow)[fast[0].at]; gap > c.limit {
			t.Errorf("%s: its keys were not refreshed for %v, want at most %v", c.why, gap, c.limit)
		}
	}
}
