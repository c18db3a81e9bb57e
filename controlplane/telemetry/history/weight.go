package history

import (
	"reflect"
	"strings"
	"unsafe"
)

// This file tells what it costs to keep an older value beside a newer one that shares parts with it.
//
// It goes through both side by side, as far as they differ, so that its work follows the difference and never the size of the values; and
// what is added to them later is counted without a word here.

// WeightBeside is about how many bytes are behind old and not behind next: what would be free if only next were kept. Where parts stand at another
// place in next they may count although they are shared, so that it is rather too much. What types of other modules point to does not count.
func WeightBeside[T any](old, next *T) int {
	w := weightWalk{seen: map[unsafe.Pointer]bool{}, shared: map[unsafe.Pointer]bool{}, flat: map[reflect.Type]bool{}}
	return w.behind(reflect.ValueOf(old), reflect.ValueOf(next))
}

// own begins the path of our packages.
const own = "isthmus.dev/isthmus/"

// mapEntry is what a Go map takes for an entry beside key and value, with its usual room to grow, in bytes.
const mapEntry = 8

type weightWalk struct {
	seen   map[unsafe.Pointer]bool // has been counted
	shared map[unsafe.Pointer]bool // is in the newer value, at another place
	flat   map[reflect.Type]bool   // whether values of a type have nothing behind them
}

// behind counts what a value points to, without the value itself. The newer one may be invalid: there is none at its place.
func (w *weightWalk) behind(old, next reflect.Value) int {
	if w.isFlat(old.Type()) {
		return 0
	}
	switch old.Kind() {
	case reflect.Pointer:
		at := old.UnsafePointer()
		if at == nil || next.IsValid() && next.UnsafePointer() == at || w.known(at) {
			return 0
		}
		var other reflect.Value
		if next.IsValid() && !next.IsNil() {
			other = next.Elem()
		}
		return int(old.Type().Elem().Size()) + w.behind(old.Elem(), other)
	case reflect.Interface:
		if old.IsNil() {
			return 0
		}
		var other reflect.Value
		if next.IsValid() && !next.IsNil() && next.Elem().Type() == old.Elem().Type() {
			other = next.Elem()
		}
		return w.behind(old.Elem(), other)
	case reflect.Struct:
		n := 0
		for i := range old.NumField() {
			n += w.behind(old.Field(i), part(next, func() reflect.Value { return next.Field(i) }))
		}
		return n
	case reflect.Array:
		n := 0
		for i := range old.Len() {
			n += w.behind(old.Index(i), part(next, func() reflect.Value { return next.Index(i) }))
		}
		return n
	case reflect.String:
		text := old.String()
		if text == "" || next.IsValid() && unsafe.StringData(next.String()) == unsafe.StringData(text) || w.known(unsafe.Pointer(unsafe.StringData(text))) {
			return 0
		}
		return len(text)
	case reflect.Slice:
		return w.slice(old, next)
	case reflect.Map:
		return w.table(old, next)
	}
	return 0
}

// part of a value that may be invalid.
func part(of reflect.Value, get func() reflect.Value) reflect.Value {
	if !of.IsValid() {
		return of
	}
	return get()
}

// known tells whether something has been counted, or need not be.
func (w *weightWalk) known(at unsafe.Pointer) bool {
	if w.seen[at] || w.shared[at] {
		return true
	}
	w.seen[at] = true
	return false
}

func (w *weightWalk) slice(old, next reflect.Value) int {
	at := old.UnsafePointer()
	if old.Cap() == 0 || next.IsValid() && next.UnsafePointer() == at || w.known(at) {
		return 0
	}
	n := old.Cap() * int(old.Type().Elem().Size())
	if w.isFlat(old.Type().Elem()) {
		return n
	}
	if next.IsValid() && next.Len() != old.Len() { // all may have moved up or down
		for i := range next.Len() {
			w.share(next.Index(i))
		}
	}
	for i := range old.Len() {
		var other reflect.Value
		if next.IsValid() && i < next.Len() {
			other = next.Index(i)
		}
		n += w.behind(old.Index(i), other)
	}
	return n
}

func (w *weightWalk) table(old, next reflect.Value) int {
	at := old.UnsafePointer()
	if at == nil || next.IsValid() && next.UnsafePointer() == at || w.known(at) {
		return 0
	}
	key, value := old.Type().Key(), old.Type().Elem()
	n := old.Len() * (int(key.Size()+value.Size()) + mapEntry)
	if w.isFlat(value) {
		return n // keys are names, which others have too
	}
	for each := old.MapRange(); each.Next(); {
		n += w.behind(each.Value(), part(next, func() reflect.Value { return next.MapIndex(each.Key()) }))
	}
	return n
}

// share notes what a value points to itself.
func (w *weightWalk) share(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		if at := v.UnsafePointer(); at != nil {
			w.shared[at] = true
		}
	case reflect.String:
		if text := v.String(); text != "" {
			w.shared[unsafe.Pointer(unsafe.StringData(text))] = true
		}
	case reflect.Struct:
		for i := range v.NumField() {
			w.share(v.Field(i))
		}
	}
}

// isFlat tells whether values of a type have nothing behind them that counts.
func (w *weightWalk) isFlat(t reflect.Type) bool {
	if flat, known := w.flat[t]; known {
		return flat
	}
	w.flat[t] = false // a type that has itself in it is not
	flat := true
	switch t.Kind() {
	case reflect.Pointer:
		flat = foreign(t.Elem())
	case reflect.Interface, reflect.String, reflect.Slice, reflect.Map:
		flat = foreign(t)
	case reflect.Array:
		flat = w.isFlat(t.Elem())
	case reflect.Struct:
		for i := range t.NumField() {
			flat = flat && w.isFlat(t.Field(i).Type)
		}
		flat = flat || foreign(t)
	}
	w.flat[t] = flat
	return flat
}

// foreign tells whether a type is of another module: behind it there may be anything.
func foreign(t reflect.Type) bool {
	return t.PkgPath() != "" && !strings.HasPrefix(t.PkgPath(), own)
}
