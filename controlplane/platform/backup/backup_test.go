package backup

import (
	"bytes"
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/dataformat"
)

func sample() *Archive {
	return &Archive{
		Manifest: Manifest{Format: dataformat.Current, Version: "v1", Created: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Cluster: "west"},
		Registry: []byte("[]"), Files: map[string][]byte{"trust/intermediate.key": []byte("a private key"), "federation/documents/1": []byte("one")},
	}
}

func sealed(t *testing.T, a *Archive) []byte {
	t.Helper()
	var plain bytes.Buffer
	if err := a.Encode(&plain); err != nil {
		t.Fatal(err)
	}
	file, err := Encrypt(plain.Bytes(), "right", 1)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func TestOpenReturnsWhatWasEncoded(t *testing.T) {
	got, err := Open("f", bytes.NewReader(sealed(t, sample())), "right")
	if diff := cmp.Diff(sample(), got); err != nil || diff != "" {
		t.Errorf("error %v; -want +got:\n%s", err, diff)
	}
}

func TestOpenReadsABackupWhosePassphraseKeptAByteOrderMark(t *testing.T) {
	var plain bytes.Buffer
	if err := sample().Encode(&plain); err != nil {
		t.Fatal(err)
	}
	file, err := Encrypt(plain.Bytes(), "\uFEFFright", 1)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Open("f", bytes.NewReader(file), "right"); err != nil {
		t.Error(err)
	}
}

func TestOpenRejectsBadFiles(t *testing.T) {
	changed := func(change func(*Archive)) []byte {
		a := sample()
		change(a)
		return sealed(t, a)
	}
	good := sealed(t, sample())
	flipped := bytes.Clone(good)
	flipped[len(flipped)-20] ^= 1
	for _, c := range []struct {
		why, passphrase, code string
		file                  []byte
	}{
		{"wrong passphrase", "wrong", "wrong_passphrase", good},
		{"another file", "right", "backup_damaged", []byte("kind: Service\n")},
		{"flipped bit", "right", "backup_damaged", flipped},
		{"appended bytes", "right", "backup_damaged", append(bytes.Clone(good), 0)},
		{"newer format", "right", "format_too_new", changed(func(a *Archive) { a.Format = dataformat.Newest + 1 })},
		{"path outside the directory", "right", "backup_damaged", changed(func(a *Archive) { a.Files["trust/../../x"] = nil })},
		{"file in place of the restore's own", "right", "backup_damaged", changed(func(a *Archive) { a.Files["format"] = nil })},
	} {
		if _, err := Open("f", bytes.NewReader(c.file), c.passphrase); hint.CodeOf(err) != c.code || hint.Of(err) == "" {
			t.Errorf("%s: got %v (code %q), want code %s and a hint", c.why, err, hint.CodeOf(err), c.code)
		}
	}
	for n := range len(good) {
		if _, err := Open("f", bytes.NewReader(good[:n]), "right"); hint.CodeOf(err) != "backup_damaged" {
			t.Fatalf("the first %d of %d bytes: got %v, want backup_damaged", n, len(good), err)
		}
	}
}

func put(t *testing.T, dir, name, content string) {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestCollectRepeatsUntilFilesAndRegistryAgree(t *testing.T) {
	dir, dumps := t.TempDir(), 0
	for _, name := range []string{"trust/key", "added-later/state", "trust/.writing-1", "etcd/db", "notes.txt"} {
		put(t, dir, name, "old")
	}
	a, err := Source{
		Dir: dir, Skip: func(name string) bool { return name == "etcd" }, Independent: []string{"proxies"},
		Registry: func(context.Context) ([]byte, int, error) {
			if dumps++; dumps == 1 {
				put(t, dir, "trust/key", "new")
			}
			put(t, dir, "proxies/leaves", strings.Repeat("x", dumps))
			return []byte{byte(dumps)}, 0, nil
		},
	}.Collect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if got, want := slices.Sorted(maps.Keys(a.Files)), []string{"added-later/state", "proxies/leaves", "trust/key"}; !slices.Equal(got, want) {
		t.Errorf("files %v, want %v", got, want)
	}
	if string(a.Files["trust/key"]) != "new" || a.Registry[0] != 2 {
		t.Errorf("key %q with dump %d, want the new key with the second dump", a.Files["trust/key"], a.Registry[0])
	}
}
