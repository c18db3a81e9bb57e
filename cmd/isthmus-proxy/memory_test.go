package main

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"weak"
)

func TestCollectorFollowsTheRateOfAllocation(t *testing.T) {
	const little, much = busyBytes / 10, 10 * busyBytes
	for _, c := range []struct {
		why, gogc string
		allocates []uint64 // in each interval
		want      []int
	}{
		{"a quiet agent", "", []uint64{much, little, little}, []int{quietGrowth}},
		{"a busy agent", "", []uint64{much, much}, nil},
		{"a burst", "", []uint64{little, much, much, little}, []int{quietGrowth, busyGrowth, quietGrowth}},
		{"GOGC takes precedence", "200", []uint64{little, much}, nil},
	} {
		t.Setenv("GOGC", c.gogc)
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			steps, total := append([]uint64{much}, c.allocates...), uint64(0)
			allocated := func() uint64 {
				total, steps = total+steps[0], steps[1:]
				if len(steps) == 0 {
					cancel()
				}
				return total
			}
			var got []int
			paceCollector(ctx, allocated, func(percent int) int {
				got = append(got, percent)
				return 0
			})
			if !slices.Equal(got, c.want) {
				t.Errorf("%s: GOGC was set to %v, want %v", c.why, got, c.want)
			}
		})
	}
}

func TestReleaseMemoryFreesPooledBuffers(t *testing.T) {
	var pool sync.Pool
	buffer := new([1 << 20]byte)
	kept := weak.Make(buffer)
	pool.Put(buffer)
	releaseMemory()
	if kept.Value() != nil {
		t.Error("the pool still holds its buffer")
	}
}
