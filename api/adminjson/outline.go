package adminjson

import (
	"iter"
	"slices"
)

// This file puts things below those that they belong to, as an outline has them.

// Outline gives all things in the order of an outline, each with how deep it stands. What names no parent that is there stands at the top. Each is
// given once, also where parents go round in a circle; the order of those with the same parent stays.
func Outline[T any](all []T, id, parent func(T) string) iter.Seq2[int, T] {
	there, children := map[string]bool{}, map[string][]int{}
	for _, one := range all {
		there[id(one)] = true
	}
	for i, one := range all {
		above := parent(one)
		if !there[above] {
			above = ""
		}
		children[above] = append(children[above], i)
	}
	return func(yield func(int, T) bool) {
		given := make([]bool, len(all))
		var give func(i, depth int) bool
		give = func(i, depth int) bool {
			if given[i] {
				return true
			}
			given[i] = true
			return yield(depth, all[i]) && !slices.ContainsFunc(children[id(all[i])], func(below int) bool { return !give(below, depth+1) })
		}
		for _, i := range children[""] {
			if !give(i, 0) {
				return
			}
		}
		for i := range all { // those in a circle
			if !give(i, 0) {
				return
			}
		}
	}
}
