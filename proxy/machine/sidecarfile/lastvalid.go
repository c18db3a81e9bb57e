package sidecarfile

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"isthmus.dev/isthmus/internal/atomicfile"
	"isthmus.dev/isthmus/internal/hint"
)

// The directory of a machine's sidecar files, and that of their last valid copies.
const filesDir, lastValidDir = "/etc/isthmus/sidecars", "/var/lib/isthmus-capture"

// LastValidPath returns where the last valid copy of a sidecar's file is stored. Files outside /etc/isthmus/sidecars have none, and
// the result is empty.
func LastValidPath(path string) string {
	absolute, _ := filepath.Abs(path) // empty if that fails
	root, ok := strings.CutSuffix(filepath.Dir(absolute), filesDir)
	if !ok {
		return ""
	}
	return filepath.Join(root+lastValidDir, filepath.Base(path))
}

// Settings are what a sidecar runs with.
type Settings struct {
	File
	// Broken is why the sidecar's own file cannot be used. File is then from the last valid copy.
	Broken error
	// Released are the inbound ports that the last valid copy captures, and File does not.
	Released []uint16

	path string
	text []byte
}

// Open returns the settings in a sidecar's file. If the file is invalid, unreadable or missing, it returns those in its last valid
// copy, so that a mistake never leaves a service without its rules. It fails only if there is no such copy either.
func Open(path string) (Settings, error) {
	f, text, err := load(path)
	last, lastText, noCopy := load(LastValidPath(path))
	if noCopy != nil {
		return Settings{File: f, path: path, text: text}, err
	}
	released := slices.DeleteFunc(last.Declared(), f.CapturesInbound)
	// Every field after users is optional, so an interrupted write can leave a valid file.
	if err == nil && len(released) > 0 && bytes.HasPrefix(lastText, text) {
		err = fmt.Errorf("%s: line %d: the file ends early, without port %d", path, bytes.Count(text, []byte("\n"))+1, released[0])
		err = hint.Wrapf(hint.Code(err, "invalid"), "restore the file from %s; to stop capturing the port, list it in excludeInboundPorts",
			LastValidPath(path))
	}
	if err != nil {
		return Settings{File: last, Broken: err}, nil
	}
	return Settings{File: f, Released: released, path: path, text: text}, nil
}

// CapturesInbound reports whether the file captures a port, apart from the exceptions for SSH and Isthmus.
func (f File) CapturesInbound(port uint16) bool {
	return slices.Contains(f.Declared(), port) || f.AllUsers && !slices.Contains(f.ExcludeInboundPorts, port)
}

// Remember stores the file as the last valid copy, durably. It needs root.
func (s Settings) Remember() error {
	path := LastValidPath(s.path)
	if s.Broken != nil || path == "" {
		return nil
	}
	if stored, err := os.ReadFile(path); err == nil && bytes.Equal(stored, s.text) {
		return nil
	}
	if err := replace(path, s.text); err != nil {
		return hint.Wrap(fmt.Errorf("store the last valid copy of %s: %w", s.path, err),
			"free disk space in "+filepath.Dir(path)+", or make it writable")
	}
	return nil
}

// replace writes a file atomically. The modes ignore the umask, because the sidecars' user reads the file.
func replace(path string, text []byte) error {
	dir := filepath.Dir(path)
	if err := errors.Join(os.MkdirAll(dir, 0o755), os.Chmod(dir, 0o755)); err != nil {
		return err
	}
	return atomicfile.Write(path, text, 0o644)
}

// Names returns the sidecars that have a file in dir or a last valid copy, sorted.
func Names(dir string) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	} else if err != nil {
		err = fmt.Errorf("list this machine's sidecars: %w", err)
	}
	if path := LastValidPath(Path(dir, "any")); path != "" {
		copies, _ := os.ReadDir(filepath.Dir(path)) // missing until a capture unit has run
		entries = append(entries, copies...)
	}
	for _, entry := range entries {
		if name, err := NameOf(entry.Name()); err == nil { // not an editor's backup, for example
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}
