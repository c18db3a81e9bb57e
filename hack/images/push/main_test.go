package main

import (
	"archive/tar"
	"bytes"
	"debug/elf"
	"encoding/base64"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/google/go-containerregistry/pkg/v1/validate"

	"isthmus.dev/isthmus/hack/images"
)

const user, password = "tester", "secret"

// newRegistry starts a registry on loopback that requires the password, and stores the credentials given in a Docker
// configuration of the test's own. It returns the registry's address.
func newRegistry(t *testing.T, credentials string) string {
	t.Helper()
	backend := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if u, p, _ := r.BasicAuth(); u != user || p != password {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		backend.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	host, dir := server.Listener.Addr().String(), t.TempDir()
	config := fmt.Sprintf(`{"auths":{%q:{"auth":%q}}}`, host, base64.StdEncoding.EncodeToString([]byte(credentials)))
	if err := os.WriteFile(filepath.Join(dir, "config.json"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("DOCKER_CONFIG", dir)
	return host
}

// pauseArchive builds the smallest recipe for the architectures.
func pauseArchive(t *testing.T, reference string, arches ...string) string {
	t.Helper()
	work := t.TempDir()
	var index images.Index
	for _, arch := range arches {
		image, err := images.MakeFor(arch, "pause", "..", work)
		if err != nil {
			t.Fatal(err)
		}
		image.Name = reference
		index = append(index, image)
	}
	file := filepath.Join(work, "pause.tar")
	if err := index.WriteFile(file); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestPushedIndexServesEachArchitecture(t *testing.T) {
	machines := map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64}
	for _, arches := range [][]string{{"amd64", "arm64"}, {"arm64"}} {
		t.Run(strings.Join(arches, ","), func(t *testing.T) {
			reference := newRegistry(t, user+":"+password) + "/isthmus/pause:1"
			pushed, err := push(t.Context(), pauseArchive(t, reference, arches...))
			if err != nil {
				t.Fatal(err)
			}
			tag, err := name.NewTag(reference)
			if err != nil {
				t.Fatal(err)
			}
			auth := remote.WithAuth(&authn.Basic{Username: user, Password: password})
			head, err := remote.Head(tag, auth)
			if err != nil {
				t.Fatal(err)
			}
			if want := reference + "@" + head.Digest.String(); pushed != want || head.MediaType != types.OCIImageIndex {
				t.Errorf("pushed %s as %s, want %s as an OCI index", pushed, head.MediaType, want)
			}
			for _, arch := range arches {
				image, err := remote.Image(tag, auth, remote.WithPlatform(v1.Platform{OS: "linux", Architecture: arch}))
				if err != nil {
					t.Fatal(err)
				}
				if err := validate.Image(image); err != nil {
					t.Errorf("image for %s: %v", arch, err)
				}
				config, err := image.ConfigFile()
				if err != nil {
					t.Fatal(err)
				}
				if config.Architecture != arch || !slices.Equal(config.Config.Entrypoint, []string{"/pause"}) {
					t.Errorf("image for %s has architecture %s and entrypoint %q", arch, config.Architecture, config.Config.Entrypoint)
				}
				if got := machineOf(t, image, "pause"); got != machines[arch] {
					t.Errorf("image for %s holds a binary for %v", arch, got)
				}
			}
		})
	}
}

func machineOf(t *testing.T, image v1.Image, file string) elf.Machine {
	t.Helper()
	files := mutate.Extract(image)
	defer files.Close()
	for entries := tar.NewReader(files); ; {
		header, err := entries.Next()
		if err != nil {
			t.Fatalf("find %s: %v", file, err)
		}
		if header.Name != file {
			continue
		}
		data, err := io.ReadAll(entries)
		if err != nil {
			t.Fatal(err)
		}
		binary, err := elf.NewFile(bytes.NewReader(data))
		if err != nil {
			t.Fatal(err)
		}
		return binary.Machine
	}
}

func TestWrongPasswordIsReportedAsDenied(t *testing.T) {
	reference := newRegistry(t, user+":wrong") + "/isthmus/pause:1"
	if _, err := push(t.Context(), pauseArchive(t, reference, "amd64")); !denied(err) {
		t.Errorf("push with a wrong password: %v, want a denial", err)
	}
}

func TestNameWithoutRegistryIsRejected(t *testing.T) {
	if _, err := parseTag("isthmus/pause:1"); err == nil {
		t.Error("a name without a registry was accepted; it would go to Docker Hub")
	}
}
