package peering

import "testing"

func TestParseSparse(t *testing.T) {
	for value, want := range map[string]int{"": 0, "1": 1, "16": 16} {
		if got, err := ParseSparse(value); got != want || err != nil {
			t.Errorf("ParseSparse(%q) = %d, %v, want %d", value, got, err, want)
		}
	}
	for _, value := range []string{"0", "-1", "17", "yes"} {
		if _, err := ParseSparse(value); err == nil {
			t.Errorf("ParseSparse(%q) returns no error", value)
		}
	}
}
