package kubernetes

import (
	"path/filepath"
	"testing"

	"isthmus.dev/isthmus/mesh/dataformat"
	"isthmus.dev/isthmus/trust/store"
)

func TestFormatIsRaisedAndNeverLowered(t *testing.T) {
	secrets := memoryKeeper{dataformat.Name: []byte("3\n")}
	leaders, err := store.OpenKept(filepath.Join(t.TempDir(), "leader"), secrets)
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{}
	c.leaders = leaders
	for _, format := range []int{4, 3} {
		if err := c.raiseFormat(t.Context(), format); err != nil || string(secrets[dataformat.Name]) != "4\n" {
			t.Errorf("format %d: marker %q, error %v; want 4", format, secrets[dataformat.Name], err)
		}
	}
}
