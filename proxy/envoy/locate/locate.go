// Package locate finds the Envoy that belongs to this installation.
package locate

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"isthmus.dev/isthmus/internal/version"
)

// EnvoyEnv is the environment variable that names the Envoy binary.
const EnvoyEnv = "ISTHMUS_ENVOY"

// EnvoyHint says how to provide Envoy, whichever way Isthmus was installed.
const EnvoyHint = "install Envoy " + version.Envoy + " next to the Isthmus binaries or on PATH, or set its path with --envoy or " + EnvoyEnv

// Envoy returns the absolute path of Envoy: flag, else EnvoyEnv, else the first that exists near this binary, else the one
// on PATH. If there is none it returns the path beside this binary, for the caller's error message.
func Envoy(flag string) (string, error) {
	path := cmp.Or(flag, os.Getenv(EnvoyEnv))
	if path == "" {
		own, err := os.Executable()
		if err == nil {
			own, err = filepath.EvalSymlinks(own)
		}
		if err != nil {
			return "", fmt.Errorf("find this binary: %w", err)
		}
		path = envoyNear(filepath.Dir(own))
	}
	return filepath.Abs(path)
}

func envoyNear(bin string) string {
	beside := filepath.Join(bin, "envoy")
	for _, candidate := range []string{
		filepath.Join(bin, "..", "libexec", "isthmus", "envoy"), // make install; a shared bin may hold another Envoy
		filepath.Join(bin, "..", ".tools", "envoy"),             // a checkout
		beside,
		"envoy",
	} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path
		}
	}
	return beside
}
