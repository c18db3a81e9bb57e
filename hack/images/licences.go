package images

import (
	"debug/buildinfo"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

const (
	docDir = "usr/share/doc/"
	// statusDir is where image scanners look for the packages of an image without dpkg.
	statusDir = "var/lib/dpkg/status.d/"
)

// declarePackage adds the record and the copyright file of a package that has been downloaded to dir.
func (t *Tree) declarePackage(dir, name string) error {
	file, err := downloaded(dir, name)
	if err != nil {
		return err
	}
	record, err := exec.Command("dpkg-deb", "--field", file).Output()
	if err != nil {
		return fmt.Errorf("read the record of package %s: %w", name, err)
	}
	copyright := func(path string) bool { return path == docDir+name+"/copyright" }
	return errors.Join(t.AddText(statusDir+name, record, 0o644), t.addPackage(file, copyright))
}

// declareDistribution adds the licences that copyright files refer to, and the release whose advisories apply to the packages.
func (t *Tree) declareDistribution(dir string) error {
	base := NewTree()
	if err := base.AddPackages(dir, "base-files"); err != nil {
		return err
	}
	for name, e := range base.entries {
		if strings.HasPrefix(name, "usr/share/common-licenses/") || strings.HasSuffix(name, "/os-release") || name == "etc/debian_version" {
			if err := t.put(name, e); err != nil {
				return err
			}
		}
	}
	return nil
}

var (
	licenceFile = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice|patents)`)
	upperCase   = regexp.MustCompile(`[A-Z]`)
)

// addModuleLicences adds the licences of Go and of every module in the tree's Go binaries.
func (t *Tree) addModuleLicences() error {
	out, err := exec.Command("go", "env", "GOROOT", "GOMODCACHE").Output()
	if err != nil {
		return fmt.Errorf("go env: %w", err)
	}
	goRoot, cache, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	dirs := map[string]string{"go": goRoot}
	for _, e := range t.entries {
		info, err := buildinfo.ReadFile(e.source)
		if err != nil {
			continue // no Go binary
		}
		for _, module := range info.Deps {
			// https://go.dev/ref/mod#module-cache
			escaped := strings.ToLower(upperCase.ReplaceAllString(module.Path+"@"+module.Version, "!$0"))
			dirs[module.Path] = filepath.Join(cache, escaped)
		}
	}
	for module, dir := range dirs {
		files, err := os.ReadDir(dir)
		for _, file := range files {
			if name := file.Name(); !file.IsDir() && licenceFile.MatchString(name) && filepath.Ext(name) != ".go" {
				err = errors.Join(err, t.AddFile(docDir+"isthmus/modules/"+module+"/"+name, filepath.Join(dir, name), 0o644))
			}
		}
		if err != nil {
			return fmt.Errorf("add the licence of %s: %w", module, err)
		}
	}
	return nil
}
