package kubernetes

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"testing"
)

// uidSecrets stores state files as the API server stores Secrets: each gets a UID when it is created.
type uidSecrets struct {
	root  string
	files map[string][]byte
	era   int // incremented by a restore, which creates every Secret again
}

func (s *uidSecrets) StateFile(_ context.Context, path string) ([]byte, error) {
	return s.files[filepath.Join(s.root, path)], nil
}

func (s *uidSecrets) SecretUID(_ context.Context, path string) (string, error) {
	if _, ok := s.files[filepath.Join(s.root, path)]; !ok {
		return "", nil
	}
	return fmt.Sprint(path, s.era), nil
}

func (s *uidSecrets) Files(folder string) (map[string][]byte, error) {
	out := map[string][]byte{}
	for path, data := range s.files {
		if filepath.Dir(path) == folder {
			out[filepath.Base(path)] = data
		}
	}
	return out, nil
}

func (s *uidSecrets) Keep(folder, name string, data []byte) error {
	s.files[filepath.Join(folder, name)] = data
	return nil
}

func (s *uidSecrets) Forget(folder, name string) error {
	delete(s.files, filepath.Join(folder, name))
	return nil
}

func TestRestoredSecretsAreMarkedOnce(t *testing.T) {
	s := &uidSecrets{root: t.TempDir(), files: map[string][]byte{}}
	mark := filepath.Join(s.root, "trust", "distrust")
	for _, step := range []struct {
		why      string
		restored bool
	}{{"the first leader", false}, {"its successor", false}, {"the first after a restore", true}, {"the next one", false}} {
		if step.restored {
			s.era++
		}
		if err := noticeRestore(t.Context(), s, s, s.root, slog.New(slog.DiscardHandler)); err != nil {
			t.Fatal(err)
		}
		if _, marked := s.files[mark]; marked != step.restored {
			t.Errorf("%s: marked %v, want %v", step.why, marked, step.restored)
		}
		delete(s.files, mark)
	}
}
