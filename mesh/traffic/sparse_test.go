package traffic_test

import (
	"math/rand/v2"
	"testing"

	"isthmus.dev/isthmus/mesh/traffic"
)

// TestNumbers: what comes out is what went in.
func TestNumbers(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for range 1000 {
		var want, got [64]uint64
		for i := range want {
			if random.IntN(3) == 0 {
				want[i] = random.Uint64() >> random.IntN(64)
			}
		}
		if traffic.SparseOf(want[:]).To(got[:]); got != want {
			t.Fatalf("%v became %v", want, got)
		}
	}
	if none, one := traffic.SparseOf([]uint64{0, 0}), traffic.SparseOf([]uint64{0, 300}); none != "" || len(one) != 3 {
		t.Errorf("nothing takes %d bytes, and 300 %d", len(none), len(one))
	}
}
