package main

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"os"
	"path"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

// unpack extracts the regular files of a tar archive into dir.
func unpack(archive, dir string) error {
	in, err := os.Open(archive)
	if err != nil {
		return err
	}
	defer in.Close()
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	for entries := tar.NewReader(in); ; {
		header, err := entries.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if header.Typeflag != tar.TypeReg {
			continue
		}
		if err := root.MkdirAll(path.Dir(header.Name), 0o700); err != nil {
			return err
		}
		out, err := root.Create(header.Name)
		if err != nil {
			return err
		}
		_, err = io.Copy(out, entries)
		if err := errors.Join(err, out.Close()); err != nil {
			return err
		}
	}
}

// load reads the OCI image layout in dir. It returns the image's name and an index of its architectures.
func load(dir string) (string, v1.ImageIndex, error) {
	source, err := layout.ImageIndexFromPath(dir)
	if err != nil {
		return "", nil, err
	}
	listed, err := source.IndexManifest()
	if err != nil {
		return "", nil, err
	}
	if len(listed.Manifests) != 1 {
		return "", nil, fmt.Errorf("the archive names %d images, expected 1", len(listed.Manifests))
	}
	named := listed.Manifests[0]
	if named.MediaType.IsIndex() {
		if source, err = source.ImageIndex(named.Digest); err != nil {
			return "", nil, err
		}
		if listed, err = source.IndexManifest(); err != nil {
			return "", nil, err
		}
	}
	var index v1.ImageIndex = empty.Index
	for _, entry := range listed.Manifests {
		image, err := source.Image(entry.Digest)
		if err == nil {
			image, err = compressed(image)
		}
		if err != nil {
			return "", nil, err
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: image, Descriptor: v1.Descriptor{Platform: entry.Platform}})
	}
	return named.Annotations["org.opencontainers.image.ref.name"], index, nil
}

// compressed returns the image with gzip layers. Archives hold them uncompressed, which would slow every pull.
func compressed(image v1.Image) (v1.Image, error) {
	config, err := image.ConfigFile()
	if err != nil {
		return nil, err
	}
	layers, err := image.Layers()
	if err != nil {
		return nil, err
	}
	for i, layer := range layers {
		if layers[i], err = tarball.LayerFromOpener(layer.Uncompressed, tarball.WithMediaType(types.OCILayer)); err != nil {
			return nil, err
		}
	}
	config = config.DeepCopy()
	config.RootFS.DiffIDs = nil // appending the layers adds them again
	base := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	if base, err = mutate.ConfigFile(base, config); err != nil {
		return nil, err
	}
	return mutate.AppendLayers(base, layers...)
}
