package forecast

import (
	"math/rand/v2"
	"testing"
)

// TestOdd: dice are never odd, loaded ones are.
func TestOdd(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	throw := func(n int, p float64) (k uint64) {
		for range n {
			if random.Float64() < p {
				k++
			}
		}
		return k
	}
	for range 2000 {
		n, p := 1+random.IntN(3000), float64(random.IntN(101))/100
		if _, odd := odd(throw(n, p), uint64(n), [2]float64{p, p}); odd {
			t.Fatalf("%d throws with a chance of %v", n, p)
		}
	}
	for _, p := range []float64{0, 0.02, 0.5, 0.9} {
		if _, odd := odd(throw(10_000, p+0.06), 10_000, [2]float64{p, p}); !odd {
			t.Errorf("10,000 throws with a chance of %v pass for one of %v", p+0.06, p)
		}
	}
	for _, p := range []float64{0, 0.5, 1} {
		for k := range uint64(11) {
			if _, odd := odd(k, 10, [2]float64{p, p}); odd {
				t.Errorf("%d of 10 calls, predicted %v, are odd", k, p)
			}
		}
	}
}
