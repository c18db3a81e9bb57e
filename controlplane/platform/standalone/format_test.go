//go:build integration

package standalone

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"isthmus.dev/isthmus/discovery/etcd"
	"isthmus.dev/isthmus/mesh/dataformat"
	"isthmus.dev/isthmus/mesh/dataformat/formattest"
)

func inDirectory(t *testing.T, marker string) (string, error) {
	path := filepath.Join(t.TempDir(), dataformat.Name)
	if marker != "" {
		if err := os.WriteFile(path, []byte(marker), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	err := claimDirectory(filepath.Dir(path))
	after, _ := os.ReadFile(path)
	return string(after), err
}

func inRegistry(t *testing.T, marker string) (string, error) {
	const key = "/isthmus/format"
	config := shortConfig(t)
	direct := func(marker string) string {
		server, err := etcd.Embedded(t.Context(), etcd.EmbeddedConfig{Dir: filepath.Join(config.Dir, "etcd"), RunDir: filepath.Join(config.Run, "etcd"), Logger: config.Log})
		if err != nil {
			t.Fatal(err)
		}
		defer server.Close()
		if marker != "" {
			if _, err := server.Client().Put(t.Context(), key, marker); err != nil {
				t.Fatal(err)
			}
		}
		stored, err := server.Client().Get(t.Context(), key)
		if err != nil || len(stored.Kvs) == 0 {
			t.Fatalf("read %s: %v, %v", key, stored, err)
		}
		return string(stored.Kvs[0].Value)
	}
	if marker != "" {
		direct(marker)
	}
	cluster, err := New(config).Connect(t.Context(), nil)
	if err == nil {
		err = cluster.Close()
	}
	return direct(""), err
}

func shortConfig(t *testing.T) Config {
	run, err := os.MkdirTemp("", "isthmus") // short: sockets live below it
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(run) })
	return Config{Dir: t.TempDir(), Run: run, Log: slog.New(slog.DiscardHandler)}
}

func TestDirectoryAndRegistryAreMarkedAndANewerFormatIsRejected(t *testing.T) {
	t.Run("directory", func(t *testing.T) { formattest.Run(t, inDirectory) })
	t.Run("registry", func(t *testing.T) { formattest.Run(t, inRegistry) })
}
