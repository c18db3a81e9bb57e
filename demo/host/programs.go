package host

import (
	"fmt"
	"os"
	"path/filepath"

	"isthmus.dev/isthmus/demo/supervisor"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/proxy/envoy/locate"
)

// EnvoyEnv names the Envoy to run where no flag does.
const EnvoyEnv = locate.EnvoyEnv

// FindPrograms finds what the demo runs: our own programs beside this one, Envoy
// by the given path, EnvoyEnv, the installation or PATH. Shop is empty if the shop is not installed.
func FindPrograms(envoy string) (supervisor.Programs, error) {
	own, err := os.Executable()
	if err == nil {
		own, err = filepath.EvalSymlinks(own)
	}
	if err != nil {
		return supervisor.Programs{}, fmt.Errorf("locate the isthmus binary: %w", err)
	}
	bin := filepath.Dir(own)
	if envoy, err = locate.Envoy(envoy); err != nil {
		return supervisor.Programs{}, fmt.Errorf("find Envoy: %w", err)
	}
	p := supervisor.Programs{
		Isthmus:      own,
		ControlPlane: filepath.Join(bin, "isthmus-controlplane"),
		Proxy:        filepath.Join(bin, "isthmus-proxy"),
		Shop:         filepath.Join(bin, "isthmus-shop"),
		Envoy:        envoy,
	}
	if executable(p.Shop) != nil {
		p.Shop = ""
	}
	for _, ours := range []string{p.ControlPlane, p.Proxy} {
		if err := executable(ours); err != nil {
			return p, hint.Wrap(hint.Code(err, "program_missing"), "install isthmus, isthmus-controlplane and isthmus-proxy in one directory")
		}
	}
	if err := executable(p.Envoy); err != nil {
		return p, hint.Wrap(hint.Code(fmt.Errorf("envoy: %w", err), "envoy_missing"), locate.EnvoyHint)
	}
	return p, nil
}

func executable(path string) error {
	st, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("find %s: %w", filepath.Base(path), err)
	}
	if st.IsDir() || st.Mode()&0o111 == 0 {
		return fmt.Errorf("%s is not an executable file", path)
	}
	return nil
}
