//go:build integration

package standalone

import (
	"testing"

	"isthmus.dev/isthmus/discovery/etcd"
	"isthmus.dev/isthmus/mesh/dataformat"
)

func TestFormatIsRaisedInDirectoryAndRegistry(t *testing.T) {
	replica, err := New(shortConfig(t)).Connect(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = replica.Close() }()
	c := replica.(*cluster)
	for _, format := range []int{dataformat.KeyReferences, 3} {
		if err := c.raiseFormat(t.Context(), format); err != nil {
			t.Fatal(err)
		}
		directory, err := c.format()
		if registry := registryMarker(t, c.embedded); err != nil || directory != 4 || registry != "4\n" {
			t.Errorf("format %d: directory %d, registry %q, error %v; want 4 in both", format, directory, registry, err)
		}
	}
}

func registryMarker(t *testing.T, server *etcd.Server) string {
	t.Helper()
	stored, err := server.Client().Get(t.Context(), "/isthmus/format")
	if err != nil || len(stored.Kvs) != 1 {
		t.Fatalf("read the marker: %v, %v", stored, err)
	}
	return string(stored.Kvs[0].Value)
}
