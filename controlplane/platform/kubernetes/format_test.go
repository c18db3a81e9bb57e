package kubernetes

import (
	"path/filepath"
	"testing"

	"isthmus.dev/isthmus/mesh/dataformat"
	"isthmus.dev/isthmus/mesh/dataformat/formattest"
	"isthmus.dev/isthmus/trust/store"
)

// memoryKeeper stands in for the state Secrets of one directory.
type memoryKeeper map[string][]byte

func (k memoryKeeper) Files(string) (map[string][]byte, error) { return k, nil }

func (k memoryKeeper) Keep(_, name string, data []byte) error { k[name] = data; return nil }

func (k memoryKeeper) Forget(_, name string) error { delete(k, name); return nil }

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

func TestSecretsAreMarkedAndANewerFormatIsRejected(t *testing.T) { formattest.Run(t, inKeptSecrets) }
