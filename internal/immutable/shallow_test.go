package immutable

import (
	"slices"
	"testing"
)

func TestChangedNamesEachFieldThatDiffers(t *testing.T) {
	type value struct {
		pointer *int
		list    []string
		table   map[string][]int
		nested  struct{ n int }
		call    func()
		boxed   any
	}
	shared := new(1)
	fresh := func() value {
		return value{pointer: shared, list: []string{"a"}, table: map[string][]int{"a": {1}}, boxed: 1}
	}
	if !ShallowEqual(fresh(), fresh()) {
		t.Error("equal elements in other slices and maps count as a change")
	}
	for field, change := range map[string]func(*value){
		"pointer": func(v *value) { v.pointer = new(1) },
		"list":    func(v *value) { v.list[0] = "b" },
		"table":   func(v *value) { v.table = map[string][]int{"b": {1}} },
		"nested":  func(v *value) { v.nested.n++ },
		"call":    func(v *value) { v.call = func() {} },
		"boxed":   func(v *value) { v.boxed = []int{1} },
	} {
		a, b := fresh(), fresh()
		change(&a)
		if got := slices.Collect(ChangedFields(&a, &b)); !slices.Equal(got, []string{field}) || ShallowEqual(b, a) {
			t.Errorf("changed %s, got %v", field, got)
		}
	}
}
