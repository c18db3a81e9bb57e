//go:build e2e

package replicas

import (
	"maps"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

// operation is an apply or a get of one object. Every apply writes a value of its own; "" is the absent object.
type operation struct {
	object, value string
	write         bool
	// unknown marks an apply that failed. It may have taken effect, at any time after its start.
	unknown    bool
	start, end time.Duration
}

// registers is the model of objects that are read and replaced independently.
var registers = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		byObject := map[string][]porcupine.Operation{}
		for _, o := range history {
			name := o.Input.(operation).object
			byObject[name] = append(byObject[name], o)
		}
		return slices.Collect(maps.Values(byObject))
	},
	Init: func() any { return "" },
	Step: func(state, input, _ any) (bool, any) {
		o := input.(operation)
		return o.write || o.value == state, o.value
	},
}

// checkHistory reports whether a history is linearizable.
func checkHistory(history []operation) porcupine.CheckResult {
	read := map[string]bool{}
	for _, o := range history {
		read[o.value] = read[o.value] || !o.write
	}
	var operations []porcupine.Operation
	for _, o := range history {
		if o.unknown {
			// A write that no get returned can always be ordered last. Omitting it keeps the search from growing exponentially.
			if !read[o.value] {
				continue
			}
			o.end = math.MaxInt64
		}
		operations = append(operations, porcupine.Operation{Input: o, Call: int64(o.start), Return: int64(o.end)})
	}
	return porcupine.CheckOperationsTimeout(registers, operations, time.Minute)
}

// withStaleRead returns a history in which the last get returns the first acknowledged value of its object.
func withStaleRead(history []operation) []operation {
	history = slices.Clone(history)
	for i, last := range slices.Backward(history) {
		if !last.write {
			first := slices.IndexFunc(history, func(o operation) bool { return o.object == last.object && o.write && !o.unknown })
			history[i].value = history[first].value
			break
		}
	}
	return history
}

func TestCheckHistory(t *testing.T) {
	write := func(value string, start, end time.Duration) operation {
		return operation{object: "a", value: value, write: true, start: start, end: end}
	}
	failed := func(value string, start time.Duration) operation {
		return operation{object: "a", value: value, write: true, unknown: true, start: start, end: start + 1}
	}
	get := func(value string, start time.Duration) operation {
		return operation{object: "a", value: value, start: start, end: start + 1}
	}
	inOrder := []operation{write("1", 0, 1), write("2", 2, 3), get("2", 4)}
	for name, c := range map[string]struct {
		history []operation
		want    porcupine.CheckResult
	}{
		"in order":                        {inOrder, porcupine.Ok},
		"stale read":                      {withStaleRead(inOrder), porcupine.Illegal},
		"concurrent writes":               {[]operation{write("1", 0, 5), write("2", 2, 3), get("1", 6)}, porcupine.Ok},
		"lost write":                      {[]operation{write("1", 0, 1), get("", 2)}, porcupine.Illegal},
		"other object":                    {[]operation{write("1", 0, 1), {object: "b", start: 2, end: 3}}, porcupine.Ok},
		"failed write has no effect":      {[]operation{failed("1", 0), get("", 2)}, porcupine.Ok},
		"failed write takes effect late":  {[]operation{failed("1", 0), get("", 2), get("1", 4)}, porcupine.Ok},
		"failed write is read and undone": {[]operation{failed("1", 0), get("1", 2), get("", 4)}, porcupine.Illegal},
		"failed write is read too early":  {[]operation{get("1", 0), failed("1", 2)}, porcupine.Illegal},
	} {
		if got := checkHistory(c.history); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
