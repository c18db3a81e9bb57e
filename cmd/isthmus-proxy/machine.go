package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/loglevel"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/dns"
	"isthmus.dev/isthmus/proxy/machine"
	"isthmus.dev/isthmus/proxy/machine/capture"
	"isthmus.dev/isthmus/proxy/machine/sidecarfile"
)

// flagsWithConfig are the flags that a sidecar's file does not determine.
var flagsWithConfig = []string{"config", "run", "dir", "control-plane", "address", "envoy", "concurrency", "envoy-log-level", "log-level", "dns-upstream"}

// readConfig sets the options from the file in --config, if there is one.
func (o *options) readConfig(flags *pflag.FlagSet) (err error) {
	if o.config == "" {
		return nil
	}
	flags.Visit(func(f *pflag.Flag) {
		if !slices.Contains(flagsWithConfig, f.Name) {
			err = &usageError{fmt.Errorf("--%s cannot be used with --config", f.Name)}
		}
	})
	if err != nil {
		return err
	}
	settings, err := openSettings(o.config, loglevel.New(os.Stderr, o.level).Logger("agent"))
	if err != nil {
		return err
	}
	f := settings.File
	uid, err := capture.ProxyUser()
	if err != nil {
		return err
	}
	if user := machine.User(mesh.Sidecar); uint32(os.Geteuid()) != uid {
		return hint.Wrapf(fmt.Errorf("the sidecar must run as user %s, by which the nftables rules recognize it", user), "prefix the command with: sudo -u %s", user)
	}
	r, ports := &o.registration, f.Listeners()
	r.machine, r.enrollment, r.service, r.export = true, f.Enrollment, f.Service, f.Export
	for _, p := range f.Ports {
		r.ports = append(r.ports, fmt.Sprintf("%s:%d:%s", p.Name, p.Port, p.Protocol))
	}
	for _, name := range slices.Sorted(maps.Keys(f.Labels)) {
		r.labels = append(r.labels, name+"="+f.Labels[name])
	}
	o.redirect, o.probe = false, f.Probe
	a := &o.agent
	a.Instance, a.Zone, a.PortOffset, a.Drain = f.Name, f.Zone, f.PortOffset, cmp.Or(f.Drain, a.Drain)
	a.Application.Port, a.Application.Path = f.ApplicationMetricsPort, f.ApplicationMetricsPath
	a.Metrics = netip.AddrPortFrom(cmp.Or(f.MetricsAddress, netip.IPv4Unspecified()), ports.Metrics).String()
	a.Captured = func() error { return capture.Probe(f) }
	return nil
}

// openSettings reads a sidecar's file, or else its last valid copy.
func openSettings(path string, log *slog.Logger) (sidecarfile.Settings, error) {
	s, err := sidecarfile.Open(path)
	if s.Broken != nil {
		log.Error("the sidecar's file is broken; using its last valid settings", "err", s.Broken, "hint", hint.Of(s.Broken))
	}
	return s, err
}

// restartsOn reports whether a signal is the RestartKillSignal= of isthmus-sidecar@.service. systemd sets INVOCATION_ID.
func (o *options) restartsOn(received os.Signal) bool {
	return received == os.Interrupt && o.config != "" && os.Getenv("INVOCATION_ID") != ""
}

// followsResolvConf reports whether the proxy uses the machine's DNS servers.
func (o *options) followsResolvConf() bool {
	return len(o.upstreams) == 0 && (o.config != "" || o.registration.machine && o.agent.Kind == mesh.Ingress)
}

// followResolvConf gives the servers the upstreams in resolv.conf, now and whenever a DHCP client changes them.
func followResolvConf(ctx context.Context, group *errgroup.Group, servers []*dns.Server) {
	update := func() {
		var upstreams []netip.AddrPort
		for _, address := range capture.Nameservers(resolvConf) {
			upstreams = append(upstreams, netip.AddrPortFrom(address, 53))
		}
		for _, server := range servers {
			server.SetUpstreams(upstreams)
		}
	}
	update()
	group.Go(func() error {
		for backoff.Sleep(ctx, time.Second) {
			update()
		}
		return nil
	})
}

// captureCommand is the privileged half of a sidecar in the machine's network.
func captureCommand() *cobra.Command {
	var path string
	var remove bool
	c := &cobra.Command{
		Use: "capture --config FILE [--remove]", Args: cobra.NoArgs,
		Short: "Redirect a machine's traffic to a sidecar, and keep the nftables rules and DNS settings installed",
		Long: `Installs the nftables rules and the systemd-resolved settings for a file of 'isthmus workload add', and
installs them again whenever they are lost. It needs CAP_NET_ADMIN. The rules stay when the command
exits, so that traffic fails instead of bypassing the sidecar. If the file is broken or missing, it
installs the rules of the last valid one.`,
		Example: "  isthmus-proxy capture --config /etc/isthmus/sidecars/web.yaml",
		RunE: func(c *cobra.Command, _ []string) error {
			if path == "" {
				return &usageError{errors.New(`required flag "config" not set`)}
			}
			if remove { // works with a damaged file too
				name, err := sidecarfile.NameOf(path)
				if err != nil {
					return err
				}
				return capture.Remove(name)
			}
			log := loglevel.New(os.Stderr, slog.LevelInfo).Logger("agent")
			settings, err := openSettings(path, log)
			if err != nil {
				return err
			}
			if len(settings.Released) > 0 {
				log.Warn("ports are no longer captured, and accept connections without mTLS or authorization", "ports", settings.Released)
			}
			ctx, stop := signal.NotifyContext(c.Context(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			return capture.Run(ctx, capture.Config{
				File: settings.File, Dir: filepath.Dir(path), Log: log,
				Ready: func() {
					if err := settings.Remember(); err != nil {
						log.Error("the rules would not survive a mistake in the sidecar's file", "err", err, "hint", hint.Of(err))
					}
					_, _ = daemon.SdNotify(false, daemon.SdNotifyReady) // if this fails, systemd reports a timeout
				},
				Firewall: func(defeated error) { // for systemctl status
					status := ""
					if err := errors.Join(settings.Broken, defeated); err != nil {
						status = strings.ReplaceAll(err.Error(), "\n", "; ")
					}
					_, _ = daemon.SdNotify(false, "STATUS="+status)
				},
			})
		},
	}
	c.Flags().StringVar(&path, "config", "", "the sidecar's file (required)")
	c.Flags().BoolVar(&remove, "remove", false, "remove the rules and DNS settings, and exit")
	return c
}
