package images

import (
	"archive/tar"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
)

// Index is one image for one or more architectures. Its images all have the same Name.
type Index []Image

// manifested is an image with its digests computed.
type manifested struct {
	manifest, config, layer  descriptor
	manifestJSON, configJSON []byte
	files                    *Tree
}

// manifest reads the image's files for their digest, which precedes them in the archive.
func (i Image) manifest() (manifested, error) {
	if i.Name == "" || i.Files == nil {
		return manifested{}, errors.New("image: name and files are needed")
	}
	sum := sha256.New()
	var size counter
	if err := i.Files.writeLayer(io.MultiWriter(sum, &size)); err != nil {
		return manifested{}, fmt.Errorf("image %s: %w", i.Name, err)
	}
	arch := cmp.Or(i.Arch, runtime.GOARCH)
	m := manifested{files: i.Files}
	m.layer = descriptor{MediaType: typeLayer, Digest: "sha256:" + hex.EncodeToString(sum.Sum(nil)), Size: int64(size)}
	m.configJSON = encode(map[string]any{
		"created": epoch, "architecture": arch, "os": "linux",
		"config": settings{Entrypoint: i.Entrypoint, Cmd: i.Cmd, Env: i.Env, User: i.User, WorkingDir: i.WorkingDir, Labels: i.Labels},
		"rootfs": map[string]any{"type": "layers", "diff_ids": []string{m.layer.Digest}},
	})
	m.config = describe(typeConfig, m.configJSON)
	m.manifestJSON = encode(map[string]any{"schemaVersion": 2, "mediaType": typeManifest, "config": m.config, "layers": []descriptor{m.layer}})
	m.manifest = describe(typeManifest, m.manifestJSON)
	m.manifest.Platform = map[string]string{"architecture": arch, "os": "linux"}
	return m, nil
}

func encodeIndex(manifests ...descriptor) []byte {
	return encode(map[string]any{"schemaVersion": 2, "mediaType": typeIndex, "manifests": manifests})
}

// Write writes the archive. With several images, the name refers to an OCI image index that lists them.
// A docker-archive cannot express that, so its manifest.json names only the first.
func (x Index) Write(w io.Writer) error {
	if len(x) == 0 {
		return errors.New("image: no architecture")
	}
	type part struct {
		name string
		data []byte
	}
	var (
		images    []manifested
		manifests []descriptor
		parts     []part
	)
	for _, image := range x {
		m, err := image.manifest()
		if err != nil {
			return err
		}
		images, manifests = append(images, m), append(manifests, m.manifest)
		parts = append(parts, part{blob(m.config), m.configJSON}, part{blob(m.manifest), m.manifestJSON})
	}
	name, first, named := x[0].Name, images[0], manifests[0]
	if len(x) > 1 {
		index := encodeIndex(manifests...)
		named = describe(typeIndex, index)
		parts = append(parts, part{blob(named), index})
	}
	named.Annotations = map[string]string{"io.containerd.image.name": name, "org.opencontainers.image.ref.name": name}
	docker := encode([]any{map[string]any{"Config": blob(first.config), "RepoTags": []string{name}, "Layers": []string{blob(first.layer)}}})
	parts = append([]part{{"oci-layout", []byte(`{"imageLayoutVersion":"1.0.0"}`)}, {"index.json", encodeIndex(named)}, {"manifest.json", docker}}, parts...)

	out := tar.NewWriter(w)
	for _, p := range parts {
		if err := out.WriteHeader(header(p.name, int64(len(p.data)))); err != nil {
			return err
		}
		if _, err := out.Write(p.data); err != nil {
			return err
		}
	}
	for _, m := range images {
		if err := out.WriteHeader(header(blob(m.layer), m.layer.Size)); err != nil {
			return err
		}
		if err := m.files.writeLayer(out); err != nil {
			return fmt.Errorf("image %s: %w", name, err)
		}
	}
	return out.Close()
}

// WriteFile writes the archive to a file, whole or not at all.
func (x Index) WriteFile(name string) error {
	out, err := os.CreateTemp(filepath.Dir(name), ".image-*")
	if err != nil {
		return err
	}
	defer os.Remove(out.Name()) // fails once renamed
	err = x.Write(out)
	if err := errors.Join(err, out.Chmod(0o644), out.Close()); err != nil {
		return err
	}
	return os.Rename(out.Name(), name)
}
