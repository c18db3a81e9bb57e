package hostrun

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/netlisten"
	"isthmus.dev/isthmus/internal/netns"
	"isthmus.dev/isthmus/proxy/machine/workload"
	"isthmus.dev/isthmus/proxy/redirect"
)

const (
	metricsPort = "15020"
)

// pod implements workload.Workload.
type pod struct {
	program account
	warn    func(error)
	address netip.Addr
	// The following are set as the pod is built. Release copes with those that are not.
	claim        *claim
	namespace    *netns.Namespace
	stopWatchdog func()
	sidecar      sidecar
	servers      *servers
	// stopRestarts returns when the sidecar is no longer restarted.
	stopRestarts func()
	// left is set once Leave has tried to deregister the workload.
	left bool
}

// New implements workload.Place.
func (p *Place) New(ctx context.Context, r workload.Request) (workload.Workload, error) {
	ctx, cancel := context.WithTimeout(ctx, p.config.Timeout)
	defer cancel()
	if err := checkNotAdded(r.Name); err != nil {
		return nil, err
	}
	outside, err := openHostNetwork()
	if err != nil {
		return nil, err
	}
	w := &pod{warn: p.config.Warn, servers: newServers(), stopWatchdog: func() {}, stopRestarts: func() {}}
	if w.sidecar.account, w.program, err = accounts(p.config); err != nil {
		return nil, err
	}
	if err := w.sidecar.findPrograms(); err != nil {
		return nil, err
	}
	address, ports, err := p.describe(ctx, &r, outside)
	if err != nil {
		return nil, err
	}
	w.sidecar.request = r
	state, err := openStateDir(p.config.Env)
	if err != nil {
		return nil, err
	}
	if err := state.sweep(); err != nil {
		w.warn(err)
	}
	who := record{Namespace: r.Namespace, Name: r.Name, Source: p.source}
	err = state.locked(func() (err error) {
		w.claim, err = state.claim(who.id())
		return err
	})
	if err != nil {
		return nil, err
	}
	network, err := w.connect(outside, address, ports)
	if err == nil {
		err = w.join(ctx, p, who, network)
	}
	if err != nil {
		if failed := w.Release(); failed != nil {
			w.warn(failed)
		}
		return nil, err
	}
	for _, warning := range firewallWarnings() {
		w.warn(warning)
	}
	if !address.IsValid() && r.Service != "" {
		w.warn(hint.Wrap(errors.New("this machine has no IPv4 address other than loopback, so only it can reach the workload"),
			"start the workload when the network is up; in a systemd unit, add Wants= and After=network-online.target"))
	}
	if w.program.uid() == 0 {
		w.warn(errRoot)
	}
	return w, nil
}

// connect creates the pod's network.
func (w *pod) connect(outside *hostNetwork, address netip.Addr, ports []uint16) (_ *network, err error) {
	if w.namespace, err = netns.New(podSysctls); errors.Is(err, os.ErrPermission) {
		return nil, needsRoot(err)
	} else if err != nil {
		return nil, err
	}
	stop, err := startWatchdog(w.claim.state, w.namespace)
	if err != nil {
		return nil, err
	}
	w.stopWatchdog = stop
	n := &network{claim: w.claim, pod: w.namespace, outside: outside, servers: w.servers}
	if err := n.attach(address); errors.Is(err, syscall.EPERM) { // a user namespace that does not own the host's network
		return nil, needsRoot(err)
	} else if err != nil {
		return nil, err
	}
	w.address = n.rules.address
	w.servers.start(func(ctx context.Context) { n.keep(ctx, w.warnOnce()) })
	for _, port := range ports {
		if err := n.publish(port); err != nil {
			return nil, err
		}
	}
	if err := w.servers.relayDNS(w.namespace, outside.dialer(), hostResolvers); err != nil || w.sidecar.marked() {
		return n, err // such a sidecar installs its own redirect
	}
	rules, err := redirect.ParsePod([]string{"--user", fmt.Sprint(w.sidecar.account.uid()), "--exclude-inbound", metricsPort})
	if err != nil {
		return nil, err
	}
	return n, w.namespace.Do(func() error { return rules.Install(nil, w.warn) })
}

// join registers the workload and returns when its sidecar is ready.
func (w *pod) join(ctx context.Context, p *Place, who record, n *network) error {
	s := &w.sidecar
	s.claim, s.pod = w.claim, w.namespace
	controlPlane, err := p.proxyAddress()
	if err == nil {
		err = s.prepare()
	}
	if err == nil {
		err = w.relaySocket(controlPlaneSocket, s.account, controlPlane.Dial)
	}
	if err == nil && s.request.WorkloadAPI {
		err = w.relaySocket(workloadAPISocket, w.program, func(ctx context.Context) (net.Conn, error) { return s.dial(ctx, workloadAPISocket) })
	}
	if err != nil {
		return err
	}
	token, err := w.register(ctx, p, who)
	if err != nil {
		return err
	}
	exited, err := s.start(token)
	if err != nil {
		return err
	}
	report, err := s.awaitReady(ctx, exited)
	if err != nil {
		return err
	}
	// A Service may target ports that the command line does not list.
	for _, port := range report.GetPorts() {
		if err := n.publish(uint16(port.GetPort())); err != nil {
			return err
		}
	}
	restarts := newServers()
	restarts.start(func(ctx context.Context) { s.supervise(ctx, exited, w.warn) })
	w.stopRestarts = sync.OnceFunc(restarts.stop)
	w.servers.start(func(ctx context.Context) { w.publishLater(ctx, n) })
	return nil
}

// register stores the record first, so that a kill leaves no registration without one. It drops the record after a certain
// failure, because the name may be another machine's.
func (w *pod) register(ctx context.Context, p *Place, who record) (token []byte, err error) {
	if err := w.claim.remember(who); err != nil {
		return nil, err
	}
	err = untilReachable(ctx, func() (err error) {
		token, err = p.registrar().Register(ctx, registration(w.sidecar.request, w.address))
		return err
	})
	if code := status.Code(err); err != nil && code != codes.Canceled && code != codes.DeadlineExceeded && code != codes.Unavailable {
		_ = os.Remove(w.claim.path(recordFile)) // a remaining record only causes a deregistration
	}
	return token, err
}

// relaySocket serves a Unix socket that only one user can open.
func (w *pod) relaySocket(name string, user account, dial func(context.Context) (net.Conn, error)) error {
	l, err := netlisten.Private(w.claim.path(name))
	if err != nil {
		return err
	}
	l.SetUnlinkOnClose(true)
	w.servers.relay(l, func(ctx context.Context, _ net.Conn) (net.Conn, error) { return dial(ctx) })
	return user.own(w.claim.path(name))
}

// publishLater publishes the ports of Services that select the workload after its start.
func (w *pod) publishLater(ctx context.Context, n *network) {
	report := w.warnOnce()
	for backoff.Sleep(ctx, repairEvery) {
		ports, _ := w.Health(ctx) // the sidecar may be restarting
		for _, port := range ports {
			report(n.publish(port.Number))
		}
	}
}

// warnOnce returns a function for one goroutine that ignores nil and repeated errors.
func (w *pod) warnOnce() func(error) {
	reported := map[string]bool{}
	return func(err error) {
		if err != nil && !reported[err.Error()] {
			reported[err.Error()] = true
			w.warn(err)
		}
	}
}

func (w *pod) Address() string { return w.address.String() }

func (w *pod) Start(ctx context.Context, argv []string, files ...*os.File) (workload.Program, error) {
	cmd := exec.Command(argv[0], argv[1:]...)
	if errors.Is(cmd.Err, exec.ErrDot) { // as in execvp(3)
		cmd.Err = nil
	}
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = files[0], files[1], files[2], files[3:]
	cmd.Env = append(os.Environ(), w.program.env...) // the last value of a variable applies
	if w.sidecar.request.WorkloadAPI {
		cmd.Env = append(cmd.Env, workload.EndpointEnv+"=unix://"+w.claim.path(workloadAPISocket))
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: w.program.credential}
	j, err := startJob(cmd, func() error {
		return errors.Join(w.namespace.Enter(), hideResolvers(resolverDirs), inheritNoCapabilities())
	})
	if failed, ok := err.(*os.PathError); ok {
		switch failed.Err {
		case syscall.ENOENT:
			return failedJob(127), nil
		case syscall.EACCES, syscall.ENOEXEC:
			return failedJob(126), nil
		}
	}
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = j.Signal(syscall.SIGKILL) })
	return j, nil
}

func (w *pod) Health(ctx context.Context) ([]workload.PortHealth, error) {
	report, err := w.sidecar.health(ctx)
	var ports []workload.PortHealth
	for _, p := range report.GetPorts() {
		ports = append(ports, workload.PortHealth{Number: uint16(p.GetPort()), Up: p.GetState() == workloadpb.PortHealth_STATE_UP, LoopbackOnly: p.GetLoopbackOnly()})
	}
	return ports, err
}

func (w *pod) Drain(limit time.Duration) error { return w.drain(workload.Withdrawal{Limit: limit}) }

func (w *pod) drain(order workload.Withdrawal) error {
	w.stopRestarts() // a new sidecar would make the workload ready again
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		select {
		case <-w.servers.stopping:
			cancel()
		case <-ctx.Done():
		}
	}()
	asking, stop := context.WithTimeout(ctx, min(order.Limit, workload.ExitedLimit))
	ports, _ := w.Health(asking)
	stop()
	order.Unlisted = len(ports) == 0 && w.sidecar.request.Service == ""
	return order.Run(ctx, w.sidecar.ask)
}

func (w *pod) Leave(limit time.Duration, crashed bool) error {
	w.left = true
	return errors.Join(w.drain(workload.Withdrawal{Limit: limit, Exited: true, Crashed: crashed}), w.claim.deregister())
}

func (w *pod) Release() error {
	w.stopRestarts()
	var err error
	if w.namespace != nil {
		err = killAll(w.namespace.FD())
	}
	w.servers.stop()
	if !w.left {
		err = errors.Join(err, w.claim.deregister())
	}
	err = errors.Join(err, w.claim.state.locked(w.claim.release))
	w.stopWatchdog()
	return errors.Join(err, w.namespace.Close())
}
