package immutable

import "slices"

// This file edits sorted slices that are shared and so must not change.

// ReplaceSorted returns a sorted copy of list without the elements that drop accepts and with those of add, or nil if that is empty.
// It sorts add, and takes one pass over list.
func ReplaceSorted[T any](list []T, drop func(T) bool, add []T, compare func(a, b T) int) []T {
	kept := slices.DeleteFunc(slices.Clone(list), drop)
	if len(kept)+len(add) == 0 {
		return nil
	}
	slices.SortFunc(add, compare)
	out := make([]T, 0, len(kept)+len(add))
	for _, element := range add {
		at, _ := slices.BinarySearchFunc(kept, element, compare)
		out, kept = append(append(out, kept[:at]...), element), kept[at:]
	}
	return append(out, kept...)
}

// ApplySorted is [ReplaceSorted] for elements with a key. Each change replaces the element with its key; nil removes it.
func ApplySorted[K comparable, T any](list []*T, changes map[K]*T, key func(*T) K, compare func(a, b *T) int) []*T {
	var add []*T
	for _, element := range changes {
		if element != nil {
			add = append(add, element)
		}
	}
	return ReplaceSorted(list, func(element *T) bool { _, changed := changes[key(element)]; return changed }, add, compare)
}
