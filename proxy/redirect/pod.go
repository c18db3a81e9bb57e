package redirect

import (
	"errors"
	"fmt"
	"io"
	"math"
	"net/netip"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// Pod is the redirect of a Kubernetes pod, as the arguments of its injected init container specify it.
// The init container and the CNI plugin both install it.
type Pod struct {
	config                                           Config
	excludeInbound, excludeOutbound, includeOutbound []uint
	includeInbound, includeRanges, excludeRanges     string
	preserveSource                                   bool
	stack                                            ipstack.Stack
}

// ParsePod reads the init container's arguments, with or without the leading command name "redirect".
func ParsePod(args []string) (*Pod, error) {
	if len(args) > 0 && args[0] == "redirect" {
		args = args[1:]
	}
	var p Pod
	flags := pflag.NewFlagSet("redirect", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	p.AddFlags(flags)
	err := flags.Parse(args)
	switch {
	case err != nil:
	case flags.NArg() > 0:
		err = fmt.Errorf("unexpected argument %q", flags.Arg(0))
	case !flags.Changed("user"):
		err = errors.New("--user is required")
	default:
		err = p.Validate()
	}
	if err != nil {
		return nil, fmt.Errorf("read the redirect's arguments: %w", err)
	}
	return &p, nil
}

// AddFlags adds the flags of `isthmus-proxy redirect`, which set p.
func (p *Pod) AddFlags(f *pflag.FlagSet) {
	f.Uint32Var(&p.config.User, "user", 0, "UID of the sidecar; no other process in the pod may use it (required)")
	f.UintSliceVar(&p.excludeInbound, "exclude-inbound", nil, "inbound ports that bypass the sidecar")
	f.StringVar(&p.includeInbound, "include-inbound", "*", "inbound ports that are redirected; * means all")
	f.UintSliceVar(&p.excludeOutbound, "exclude-outbound", nil, "outbound ports that bypass the sidecar")
	f.UintSliceVar(&p.includeOutbound, "include-outbound", nil, "outbound ports that are redirected even outside --include-outbound-ranges")
	f.StringVar(&p.excludeRanges, "exclude-outbound-ranges", "", "networks whose outbound traffic bypasses the sidecar")
	f.StringVar(&p.includeRanges, "include-outbound-ranges", "*", "networks whose outbound traffic is redirected; * means all")
	f.StringSliceVar(&p.config.ExcludeInterfaces, "exclude-interface", nil, "network interfaces whose traffic bypasses the sidecar")
	f.TextVar(&p.stack, ipstack.Flag, ipstack.IPv4, "with dual or ipv6, redirect IPv6 too; by default the application's TCP over IPv6 is rejected")
	f.BoolVar(&p.preserveSource, "preserve-source", false, "also install the rules that show the application the addresses of its TCP clients")
}

// Validate reports invalid flag values.
func (p *Pod) Validate() error {
	_, err := p.Plan(nil)
	return err
}

// Plan returns the rules of the main table. dnsServers are as for [Pod.Install].
func (p *Pod) Plan(dnsServers []string) (Plan, error) {
	c, err := p.parsed(dnsServers)
	if err != nil {
		return Plan{}, err
	}
	return New(c)
}

// parsed returns the configuration with the flags' lists.
func (p *Pod) parsed(dnsServers []string) (Config, error) {
	c, errs := p.config, []error(nil)
	c.IPv6 = p.stack.HasIPv6()
	if p.preserveSource && p.stack == ipstack.IPv6 {
		errs = append(errs, errors.New("--preserve-source works only where IPv4 is the primary family"))
	}
	ports := func(flag string, numbers []uint) (out []uint16) {
		for _, n := range numbers {
			if n == 0 || n > math.MaxUint16 {
				errs = append(errs, fmt.Errorf("%s: %d is not a valid port", flag, n))
			}
			out = append(out, uint16(n))
		}
		return out
	}
	ranges := func(flag, list string) (out []netip.Prefix) {
		for _, text := range commaSeparated(list) {
			network, err := netip.ParsePrefix(text)
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %q is not a network such as 10.0.0.0/8", flag, text))
			}
			out = append(out, network)
		}
		return out
	}
	c.ExcludeInbound, c.ExcludeOutbound = ports("--exclude-inbound", p.excludeInbound), ports("--exclude-outbound", p.excludeOutbound)
	c.IncludeOutbound, c.ExcludeOutboundRanges = ports("--include-outbound", p.includeOutbound), ranges("--exclude-outbound-ranges", p.excludeRanges)
	if c.LimitOutbound = p.includeRanges != "*"; c.LimitOutbound {
		c.IncludeOutboundRanges = ranges("--include-outbound-ranges", p.includeRanges)
	}
	if c.LimitInbound = p.includeInbound != "*"; c.LimitInbound {
		for _, text := range commaSeparated(p.includeInbound) {
			n, err := strconv.ParseUint(text, 10, 16)
			if err != nil {
				errs = append(errs, fmt.Errorf("--include-inbound: %q is not a valid port", text))
			}
			c.IncludeInbound = append(c.IncludeInbound, uint16(n))
		}
	}
	for _, text := range dnsServers {
		if server, err := netip.ParseAddr(text); err == nil { // resolvers skip other entries too
			c.DNSServers = append(c.DNSServers, server)
		}
	}
	return c, errors.Join(errs...)
}

func commaSeparated(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
}

// Install installs all of the pod's rules in the network namespace of the calling thread. It can be repeated.
//
// dnsServers are the addresses in the pod's resolv.conf. If they are unknown, pass nil: the sidecar then answers the
// queries to every DNS server. warn receives the errors, with hints, of rules that the mesh works without.
func (p *Pod) Install(dnsServers []string, warn func(error)) error {
	config, err := p.parsed(dnsServers)
	if err != nil {
		return err
	}
	plan, err := New(config)
	if err != nil {
		return err
	}
	if !config.IPv6 {
		if err := closeIPv6For(config); err != nil {
			return explain(err)
		}
	}
	if p.preserveSource {
		if err := PreserveSource(p.config); err != nil {
			return err
		}
	}
	// The sidecar logs an error for each connection that it then cannot close.
	if err := AllowRevoke(config); err != nil {
		warn(hint.Wrap(fmt.Errorf("evicting a cluster will not close its open connections: %w", err), hint.Of(err)))
	}
	if err := TranslateExternal(config); err != nil {
		warn(err)
	}
	// After the other tables, because a pod that waits for the CNI plugin starts as soon as this one is in effect.
	if err := Apply(plan); err != nil {
		return err
	}
	if err := HoldWebSockets(plan); err != nil {
		warn(err)
	}
	return nil
}
