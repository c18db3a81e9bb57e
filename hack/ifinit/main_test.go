package main

import "testing"

func TestOnlyDeclarationsAndErrorsMayInitializeAnIf(t *testing.T) {
	for header, want := range map[string]int{
		"open":                         0,
		"err := f(); err != nil":       0,
		"err = f(); err != nil":        0,
		"n, err = f(); err != nil":     0,
		"v, ok := m[k]; ok":            0,
		"time.Sleep(d); !open":         1,
		"c.again = true; c.err == nil": 1,
		"n, err = 1, f(); err != nil":  1,
		"n++; n > 1":                   1,
		"a {} else if n += 2; n > 1":   1,
	} {
		if found, err := find("a.go", "package a; func _() { if "+header+" {} }"); err != nil || len(found) != want {
			t.Errorf("if %s: got %v, %v; want %d findings", header, found, err, want)
		}
	}
}
