package hint

import "testing"

func TestSeveral(t *testing.T) {
	names := []string{"a", "b", "c"}
	for most, want := range map[int]string{2: "a, b and 1 more", 3: "a, b, c", 9: "a, b, c"} {
		if got := Several(names, most); got != want {
			t.Errorf("%d at most: %q, want %q", most, got, want)
		}
	}
}
