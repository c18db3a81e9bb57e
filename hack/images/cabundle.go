package images

import (
	"errors"
	"maps"
	"slices"
	"strings"
)

// caBundle is where Go and the proxy look first for public CAs.
const caBundle = "etc/ssl/certs/ca-certificates.crt"

// AddCABundle adds the public CAs of Debian's package ca-certificates as one file. The package's own script builds that
// file at installation, so unpacking alone gives none. dir keeps the download.
func (t *Tree) AddCABundle(dir string) error {
	unpacked := NewTree()
	if err := unpacked.AddPackages(dir, "ca-certificates"); err != nil {
		return err
	}
	var bundle []byte
	for _, name := range slices.Sorted(maps.Keys(unpacked.entries)) {
		if strings.HasPrefix(name, "usr/share/ca-certificates/") && strings.HasSuffix(name, ".crt") {
			bundle = append(append(bundle, unpacked.entries[name].data...), '\n')
		}
	}
	if len(bundle) == 0 {
		return errors.New("the package ca-certificates contains no certificate")
	}
	return t.AddText(caBundle, bundle, 0o644)
}
