package install

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// dnsMode is the value of --dns.
type dnsMode string

const dnsPrint, dnsPatch, dnsNone dnsMode = "print", "patch", "none"

const dnsHelp = `Pods without a sidecar resolve clusterset.local names only if the cluster's DNS server has that zone.
--dns patch adds the zone to CoreDNS 1.12.2 or newer, and lets CoreDNS read ServiceImports. The zone
stays until 'isthmus uninstall'. By default the command only prints what to add.`

func (m *dnsMode) String() string { return string(*m) }
func (m *dnsMode) Type() string   { return "string" }

func (m *dnsMode) Set(value string) error {
	if *m = dnsMode(value); *m != dnsPrint && *m != dnsPatch && *m != dnsNone {
		return errors.New("want print, patch or none")
	}
	return nil
}

func (m *dnsMode) addFlag(c *cobra.Command) {
	*m = dnsPrint
	c.Flags().Var(m, "dns", "if the cluster's DNS lacks the zone clusterset.local: print what to add, patch CoreDNS, or none")
}

func (m dnsMode) validate(format terminal.Format) error {
	if m == dnsPatch && format == terminal.YAML {
		return exit.Usagef("--dns patch cannot be used with -o yaml, which applies nothing")
	}
	return nil
}

// check fails if CoreDNS is to be patched and cannot be. It changes nothing.
func (m dnsMode) check(ctx context.Context, p *terminal.Printer, platform command.Platform) error {
	if m != dnsPatch {
		return nil
	}
	dns := platform.InspectDNS(ctx)
	if dns.Obstacle == nil {
		return nil
	}
	p.Progressf("nothing was changed; to add the zone clusterset.local yourself,\n%s", terminal.Clean(dns.Manual))
	return fmt.Errorf("--dns patch: %w", dns.Obstacle)
}

// apply patches CoreDNS, which needs the CRD of ServiceImports.
func (m dnsMode) apply(ctx context.Context, platform command.Platform, each func(object, outcome string)) error {
	if m != dnsPatch {
		return nil
	}
	return platform.PatchDNS(ctx, each)
}

// advise prints what the cluster's DNS server lacks.
func (m dnsMode) advise(ctx context.Context, p *terminal.Printer, platform command.Platform) {
	if m != dnsPrint {
		return
	}
	const need = "pods without a sidecar need the zone clusterset.local in the cluster's DNS to call other clusters"
	switch dns := platform.InspectDNS(ctx); {
	case dns.Configured:
	case dns.Obstacle == nil:
		p.Progressf("%s; to add it, run isthmus upgrade --dns patch, or\n%s", need, terminal.Clean(dns.Manual))
	default:
		p.Progressf("%s; %s\n%s", need, terminal.Clean(dns.Obstacle.Error()+"\n"+hint.Of(dns.Obstacle)), terminal.Clean(dns.Manual))
	}
}
