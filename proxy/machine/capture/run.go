//go:build linux

package capture

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/proxy/machine/sidecarfile"
	proxyredirect "isthmus.dev/isthmus/proxy/redirect"
)

// inspectEvery is how soon the rules follow resolv.conf, sshd's configuration and the other sidecars.
const inspectEvery = time.Second

// firewallEvery is how soon a new rule of the outbound firewall is checked. iptables-legacy and routes send no nftables events.
const firewallEvery = 5 * time.Second

// Config configures [Run].
type Config struct {
	File sidecarfile.File
	// Dir has the files of the machine's other sidecars.
	Dir string
	// Ready is called once the rules are installed.
	Ready func()
	// Firewall, if set, is called with each result of [CheckOutbound].
	Firewall func(error)
	Log      *slog.Logger
}

// Run installs a sidecar's table, route and DNS settings, and restores them whenever they change, until ctx ends. It leaves them installed.
func Run(ctx context.Context, cfg Config) error {
	inspect := func() (Host, error) { return Inspect(cfg.File, cfg.Dir) }
	return run(ctx, cfg, inspect, (&resolved{file: cfg.File}).configure)
}

func run(ctx context.Context, cfg Config, inspect func() (Host, error), configureDNS func(context.Context) error) error {
	// Subscribing first means that no change is missed.
	events, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{Groups: 1 << (unix.NFNLGRP_NFTABLES - 1)})
	if err != nil {
		return explain(fmt.Errorf("watch nftables: %w", err))
	}
	defer events.Close()
	k := keeper{cfg: cfg, inspect: inspect, problems: problems{log: cfg.Log, message: "the traffic capture is incomplete"}}
	if err := k.update(); err != nil {
		return err
	}
	cfg.Ready()

	group, ctx := errgroup.WithContext(ctx)
	context.AfterFunc(ctx, func() { _ = events.Close() })
	changed := make(chan struct{}, 1)
	group.Go(func() error { return watch(ctx, events, changed) })
	group.Go(func() error { return k.keep(ctx, changed) })
	group.Go(func() error { // apart from the rules, because systemd-resolved may hang
		dns := problems{log: cfg.Log, message: "cannot configure systemd-resolved; retrying"}
		for running := true; running; running = backoff.Sleep(ctx, inspectEvery) {
			if err := configureDNS(ctx); ctx.Err() == nil {
				dns.report(err)
			}
		}
		return nil
	})
	group.Go(func() error { // apart from the rules, because a large firewall takes time
		watchFirewall(ctx, cfg, inspect)
		return nil
	})
	return group.Wait()
}

// watchFirewall reports rules of the outbound firewall that the sidecar defeats, until ctx ends.
func watchFirewall(ctx context.Context, cfg Config, inspect func() (Host, error)) {
	found := problems{log: cfg.Log, message: "the machine's outbound firewall may not have its effect"}
	for running := true; running; running = backoff.Sleep(ctx, firewallEvery) {
		host, _ := inspect() // the keeper reports the error
		err := checkOutbound(cfg.File, host)
		if found.report(err); cfg.Firewall != nil {
			cfg.Firewall(err)
		}
	}
}

// watch signals each change of the machine's ruleset.
func watch(ctx context.Context, events *netlink.Conn, changed chan<- struct{}) error {
	for {
		_, err := events.Receive()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil && !errors.Is(err, unix.ENOBUFS) { // lost events are changes too
			return fmt.Errorf("watch nftables: %w", err)
		}
		select {
		case changed <- struct{}{}:
		default:
		}
	}
}

// keeper owns the table.
type keeper struct {
	cfg      Config
	inspect  func() (Host, error)
	problems problems
	plan     Plan
	// installed is what the kernel had after the plan was applied.
	installed string
}

func (k *keeper) keep(ctx context.Context, changed <-chan struct{}) error {
	ticks := time.NewTicker(inspectEvery)
	defer ticks.Stop()
	for {
		var err error
		select {
		case <-ctx.Done():
			return nil
		case <-ticks.C:
			err = k.update()
		case <-changed:
			err = k.restore()
		}
		if err != nil {
			return err
		}
	}
}

// update installs the table if the machine needs other rules than before, and the route if it is missing.
func (k *keeper) update() error {
	host, incomplete := k.inspect()
	if incomplete != nil && !errors.Is(incomplete, errBadUser) { // the other users and the inbound ports still need their rules
		return incomplete
	}
	if plan := NewPlan(k.cfg.File, host); plan.String() != k.plan.String() {
		k.plan = plan
		if err := k.install(); err != nil {
			return err
		}
	}
	k.problems.report(errors.Join(incomplete, addRoute(k.cfg.File.Name)))
	return nil
}

// restore installs the table again if the kernel's differs.
func (k *keeper) restore() error {
	if now, err := k.plan.installed(); err == nil && now == k.installed {
		return nil
	}
	defer k.cfg.Log.Warn("another process deleted or changed the sidecar's nftables table; installing it again", "table", k.plan.table)
	return k.install()
}

func (k *keeper) install() error {
	if err := k.plan.apply(); err != nil {
		return err
	}
	if err := proxyredirect.InstallVIPNAT(k.plan.external); err != nil {
		k.cfg.Log.Warn("UDP will not reach the hosts of ServiceEntries", "err", err, "hint", hint.Of(explain(err)))
	}
	if err := proxyredirect.HoldWebSocketFIN(tableNamed(k.plan.table)); err != nil {
		k.cfg.Log.Warn("the sidecar's nftables table is incomplete", "err", err, "hint", hint.Of(err))
	}
	k.installed, _ = k.plan.installed() // if it has changed again, another event follows
	return nil
}

// problems logs an error once, until it changes.
type problems struct {
	log           *slog.Logger
	message, last string
}

func (p *problems) report(err error) {
	if err == nil {
		p.last = ""
	} else if err.Error() != p.last {
		p.last = err.Error()
		p.log.Warn(p.message, "err", err, "hint", hint.Of(err))
	}
}
