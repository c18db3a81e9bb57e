//go:build integration

package etcd

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"isthmus.dev/isthmus/internal/hint"
)

func TestCheckKeyMode(t *testing.T) {
	dir := t.TempDir()
	key, link := filepath.Join(dir, "key"), filepath.Join(dir, "link")
	if err := errors.Join(os.WriteFile(key, nil, 0o600), os.Symlink(key, link)); err != nil {
		t.Fatal(err)
	}
	for mode, private := range map[os.FileMode]bool{0o600: true, 0o400: true, 0o440: true, 0o640: true, 0o644: false, 0o660: false, 0o602: false} {
		if err := os.Chmod(key, mode); err != nil {
			t.Fatal(err)
		}
		for _, path := range []string{key, link} {
			if err := (ExternalConfig{Key: path}).CheckKeyMode(); (err == nil) != private || err != nil && hint.Of(err) == "" {
				t.Errorf("%s with mode %o: %v; want accepted: %v, or a hint", path, mode, err, private)
			}
		}
	}
}
