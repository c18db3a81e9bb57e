package install_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
)

func (p *platform) InspectDNS(context.Context) installation.DNS { return p.dns }

func (p *platform) PatchDNS(context.Context, func(object, outcome string)) error {
	if len(p.applied) == 0 {
		return errors.New("patched before the CRDs were installed")
	}
	p.patched = true
	return nil
}

func (p *platform) UnpatchDNS(context.Context, func(object string)) (left, err error) {
	p.patched = p.patched && p.purged // too late
	return nil, nil
}

func TestDNSIsPatchedOnlyOnRequest(t *testing.T) {
	lacking := installation.DNS{Manual: "add:\n  this block"}
	old := installation.DNS{Manual: lacking.Manual, Obstacle: hint.Wrap(errors.New("too old"), "upgrade CoreDNS")}
	for _, c := range []struct {
		command         string
		dns             installation.DNS
		code            int
		patched, prints bool
	}{
		{"install", lacking, 0, false, true},
		{"install", old, 0, false, true},
		{"install", installation.DNS{Configured: true, Manual: lacking.Manual}, 0, false, false},
		{"install --dns none", lacking, 0, false, false},
		{"install --dns patch", lacking, 0, true, false},
		{"install --dns patch --crds-only", lacking, 0, true, false},
		{"upgrade --dns patch --reset-values", lacking, 0, true, false},
		{"install --dns patch", old, exit.Failed, false, true},
		{"install --dns patch -o yaml", lacking, exit.Usage, false, false},
		{"install --dns yes", lacking, exit.Usage, false, false},
	} {
		p := &platform{dns: c.dns}
		_, errs, code := p.in(t, strings.Fields(c.command)...)
		if code != c.code || p.patched != c.patched || strings.Contains(errs, lacking.Manual) != c.prints || code != 0 && p.applied != nil {
			t.Errorf("%s with %+v: exit %d, patched %v, %d applied:\n%s", c.command, c.dns, code, p.patched, len(p.applied), errs)
		}
		if c.dns.Obstacle != nil {
			contains(t, errs, "too old", "upgrade CoreDNS")
		}
	}
}

func TestUninstallRemovesZoneBeforeCRDs(t *testing.T) {
	p := &platform{patched: true}
	if _, errs, code := p.in(t, "uninstall", "--purge", "--yes"); code != 0 || p.patched {
		t.Errorf("exit %d, still patched: %v; %s", code, p.patched, errs)
	}
}
