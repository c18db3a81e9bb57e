package app

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"isthmus.dev/isthmus/discovery/etcd"
	"isthmus.dev/isthmus/internal/dataformat"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/trust/store"
)

// memoryKeeper stands in for the state Secrets of one directory.
type memoryKeeper map[string][]byte

func (k memoryKeeper) Files(string) (map[string][]byte, error) { return k, nil }
func (k memoryKeeper) Keep(_, name string, data []byte) error  { k[name] = data; return nil }
func (k memoryKeeper) Forget(_, name string) error             { delete(k, name); return nil }

// A formatStore writes a marker (none if empty), opens the store as a control plane does, and returns the marker after that.
type formatStore func(t *testing.T, marker string) (string, error)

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

func inKeptSecrets(t *testing.T, marker string) (string, error) {
	secrets := memoryKeeper{}
	if marker != "" {
		secrets[dataformat.Name] = []byte(marker)
	}
	leaders, err := store.OpenKept(filepath.Join(t.TempDir(), "leader"), secrets)
	if err != nil {
		t.Fatal(err)
	}
	err = claimSecrets(leaders)
	return string(secrets[dataformat.Name]), err
}

func inRegistry(t *testing.T, marker string) (string, error) {
	const key = "/isthmus/format"
	config := shortConfig(t)
	direct := func(marker string) string {
		server, err := etcd.Embedded(t.Context(), etcd.EmbeddedConfig{Dir: filepath.Join(config.Dir, "etcd"), RunDir: config.socket("etcd"), Logger: config.Log})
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
	registry, err := openRegistry(t.Context(), config)
	if err == nil {
		registry.end(config.Log)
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

func TestEveryStoreIsMarkedAndANewerFormatIsRefused(t *testing.T) {
	current, newer := string(dataformat.Marker()), strconv.Itoa(dataformat.Current+1)
	for name, open := range map[string]formatStore{"directory": inDirectory, "registry": inRegistry, "Secrets": inKeptSecrets} {
		for _, c := range []struct{ why, before, after, code string }{
			{"a store without a marker", "", current, ""},
			{"an earlier format", "2", current, ""},
			{"a newer format", newer, newer, "format_too_new"},
			{"a damaged marker", "three", "three", "format_unreadable"},
		} {
			after, err := open(t, c.before)
			if after != c.after || (err == nil) != (c.code == "") || err != nil && hint.CodeOf(err) != c.code {
				t.Errorf("%s, %s: marker %q, error %v; want %q and code %q", name, c.why, after, err, c.after, c.code)
			}
		}
	}
}

func TestControlPlaneLeavesANewerDirectoryUntouched(t *testing.T) {
	config := shortConfig(t)
	if err := os.WriteFile(filepath.Join(config.Dir, dataformat.Name), []byte(strconv.Itoa(dataformat.Current+1)), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // a control plane that did start would end at once
	if err := Run(ctx, config); hint.CodeOf(err) != "format_too_new" {
		t.Errorf("got %v, want the code format_too_new", err)
	}
	if entries, _ := os.ReadDir(config.Dir); len(entries) != 1 {
		t.Errorf("the directory now holds %v", entries)
	}
}
