package main

import (
	"log/slog"
	"math"
	"os"
	"runtime/debug"
	"testing"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

func TestLimitMemory(t *testing.T) {
	const gib = 1 << 30
	failing := func(err error) memlimit.Provider { return func() (uint64, error) { return 0, err } }
	for _, tt := range []struct {
		reason, env  string
		cgroup       memlimit.Provider
		before, want int64
	}{
		{"a cgroup limit", "", memlimit.Limit(10 * gib), math.MaxInt64, 9 * gib},
		{"GOMEMLIMIT wins", "20GiB", memlimit.Limit(10 * gib), 20 * gib, 20 * gib},
		{"GOMEMLIMIT=off wins", "off", memlimit.Limit(10 * gib), math.MaxInt64, math.MaxInt64},
		{"no limit", "", failing(memlimit.ErrNoLimit), math.MaxInt64, math.MaxInt64},
		{"no cgroup", "", failing(memlimit.ErrNoCgroup), math.MaxInt64, math.MaxInt64},
	} {
		t.Run(tt.reason, func(t *testing.T) {
			t.Setenv("GOMEMLIMIT", tt.env)
			if tt.env == "" {
				os.Unsetenv("GOMEMLIMIT")
			}
			defer debug.SetMemoryLimit(debug.SetMemoryLimit(tt.before))
			limitMemory(t.Context(), tt.cgroup, slog.New(slog.DiscardHandler))
			if got := debug.SetMemoryLimit(-1); got != tt.want {
				t.Errorf("memory limit %d, want %d", got, tt.want)
			}
		})
	}
}

func TestCollectLess(t *testing.T) {
	percent := growth
	set := func(next int) (before int) {
		before, percent = percent, next
		return before
	}
	t.Setenv("GOGC", "80")
	if collectLess(set) != nil || percent != growth {
		t.Errorf("with GOGC set, the growth became %d", percent)
	}
	t.Setenv("GOGC", "")
	end := collectLess(set)
	if percent != loadingGrowth {
		t.Errorf("while loading, the growth is %d", percent)
	}
	end()
	if percent != growth {
		t.Errorf("after loading, the growth is %d", percent)
	}
}
