package immutable

import (
	"iter"
	"reflect"
)

// This file compares immutable values without following their pointers. Code that tracks changes uses it to compare
// every field that it does not exempt, so that a new field costs time instead of being missed.

// ChangedFields yields the names of the fields in which two structs differ. Pointers are compared by identity, slices and maps by
// their elements, and a function is equal only if it is nil.
func ChangedFields[T any](a, b *T) iter.Seq[string] {
	return func(yield func(string) bool) {
		x, y := reflect.ValueOf(a).Elem(), reflect.ValueOf(b).Elem()
		for i := range x.NumField() {
			if !equal(x.Field(i), y.Field(i)) && !yield(x.Type().Field(i).Name) {
				return
			}
		}
	}
}

// ShallowEqual reports whether no field has [ChangedFields].
func ShallowEqual[T any](a, b T) bool {
	return equal(reflect.ValueOf(&a).Elem(), reflect.ValueOf(&b).Elem())
}

func equal(a, b reflect.Value) bool {
	switch a.Kind() {
	case reflect.Struct:
		for i := range a.NumField() {
			if !equal(a.Field(i), b.Field(i)) {
				return false
			}
		}
		return true
	case reflect.Slice, reflect.Map:
		return a.Len() == b.Len() && (a.Pointer() == b.Pointer() || equalElements(a, b))
	case reflect.Func:
		return a.IsNil() && b.IsNil()
	default:
		return a.Comparable() && a.Equal(b)
	}
}

func equalElements(a, b reflect.Value) bool {
	if a.Kind() == reflect.Map {
		for at := a.MapRange(); at.Next(); {
			if other := b.MapIndex(at.Key()); !other.IsValid() || !equal(at.Value(), other) {
				return false
			}
		}
		return true
	}
	for i := range a.Len() {
		if !equal(a.Index(i), b.Index(i)) {
			return false
		}
	}
	return true
}
