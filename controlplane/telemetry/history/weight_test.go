package history

import (
	"runtime"
	"testing"

	"isthmus.dev/isthmus/internal/immutable"
)

type leaf struct {
	name string
	data []byte
}

type tree struct {
	all   immutable.Map[int, leaf]
	list  []*leaf
	named map[string]*leaf
	any   any
	up    *tree
}

func filled(name string, n int) *leaf { return &leaf{name: name, data: make([]byte, n)} }

func TestBeside(t *testing.T) {
	a, b, c := filled("a", 1000), filled("b", 1000), filled("c", 1000)
	old := &tree{list: []*leaf{a, b, c}, named: map[string]*leaf{"a": a}, any: a, all: immutable.From(map[int]*leaf{1: a, 2: b})}
	for _, test := range []struct {
		name        string
		next        tree
		least, most int
	}{
		{"the same costs a struct", *old, 0, 200},
		{"a list without its first has the others still", tree{list: []*leaf{b, c}, named: old.named, any: old.any, all: old.all}, 1000, 1500},
		{"the same list, made again", tree{list: []*leaf{a, b, c}, named: old.named, any: old.any, all: old.all}, 0, 300},
		{"a value of a map of ours", tree{list: old.list, named: old.named, any: old.any, all: old.all.With(map[int]*leaf{2: c})}, 1000, 2000},
		{"nothing is left", tree{}, 3000, 4500},
	} {
		if got := WeightBeside(old, &test.next); got < test.least || got > test.most {
			t.Errorf("%s: %d bytes, want %d to %d", test.name, got, test.least, test.most)
		}
	}
	ring := &tree{}
	ring.up = ring
	WeightBeside(ring, &tree{}) // ends
}

// TestReal compares with what the runtime says: versions of a large map, each with another value.
func TestReal(t *testing.T) {
	edit := immutable.Map[int, leaf]{}.Edit()
	for i := range 20_000 {
		edit.Put(i, filled("x", 100))
	}
	versions, counted := []*tree{{all: edit.Map()}}, 0
	before := weightHeap()
	for i := range 5000 {
		last := versions[len(versions)-1]
		next := &tree{all: last.all.With(map[int]*leaf{i * 3: filled("y", 100)})}
		counted += WeightBeside(last, next)
		versions = append(versions, next)
	}
	real := float64(weightHeap() - before)
	if part := float64(counted) / real; part < 0.7 || part > 1.3 {
		t.Errorf("counted %d bytes, the runtime %.0f", counted, real)
	}
	runtime.KeepAlive(versions)
}

func weightHeap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
