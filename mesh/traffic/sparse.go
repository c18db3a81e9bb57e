package traffic

import (
	"encoding/binary"
	"math/bits"
)

// This file keeps numbers of which most are 0 or small, as the buckets of a histogram are, in little room: ten bytes where they would
// take two hundred. It is for what is kept by the ten thousand.

// Sparse are up to 64 of them: a bit for each that is not 0, and then those. The zero value has none.
type Sparse string

// SparseOf keeps the numbers.
func SparseOf(numbers []uint64) Sparse {
	some, room := uint64(0), 1
	for i, n := range numbers {
		if n != 0 {
			some |= 1 << i
			room += (bits.Len64(n) + 6) / 7
		}
	}
	if some == 0 {
		return ""
	}
	out := binary.AppendUvarint(make([]byte, 0, room+binary.MaxVarintLen64), some)
	for ; some != 0; some &= some - 1 {
		out = binary.AppendUvarint(out, numbers[bits.TrailingZeros64(some)])
	}
	return Sparse(out)
}

// To writes them into as many, which are 0.
func (s Sparse) To(numbers []uint64) {
	if s == "" {
		return
	}
	left := []byte(s)
	next := func() uint64 {
		value, n := binary.Uvarint(left)
		left = left[n:]
		return value
	}
	for some := next(); some != 0; some &= some - 1 {
		numbers[bits.TrailingZeros64(some)] = next()
	}
}
