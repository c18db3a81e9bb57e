package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/levels"
	"isthmus.dev/isthmus/internal/locate"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/proxy/bootstrap"
)

// bootstrapFile is what Envoy starts with, in the state folder, for people to read.
const bootstrapFile = "envoy.json"

// steady is how long an Envoy has to run to count as started well.
const steady = 30 * time.Second

// endWait is how long an Envoy that was asked to end may take.
const endWait = 2 * time.Second

// greetWait is how long an Envoy may take to connect to the agent before it is asked what it is.
const greetWait = 10 * time.Second

var versionPattern = regexp.MustCompile(`/(\d+\.\d+\.\d+)/`)

const fixEnvoy = locate.EnvoyHint

// findEnvoy makes sure that there is a program. Which it is shows when it runs: see vet.
func findEnvoy(path string) error {
	if _, err := exec.LookPath(path); err != nil {
		return hint.Wrap(hint.Code(fmt.Errorf("find envoy: %w", err), "envoy_missing"), fixEnvoy)
	}
	return nil
}

// checkEnvoy asks a program whether it is an Envoy of the version this build is written for. That takes as much processor time as
// a whole start of the agent.
func checkEnvoy(path string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, path, "--version").Output()
	if ctx.Err() != nil {
		return fmt.Errorf("run envoy %s: %w", path, ctx.Err())
	}
	if err != nil {
		return hint.Wrap(hint.Code(fmt.Errorf("run envoy %s: %w", path, err), "envoy_missing"), fixEnvoy)
	}
	found := versionPattern.FindSubmatch(out)
	if found == nil {
		return hint.Wrap(hint.Code(fmt.Errorf("%s is not an envoy binary: it printed %.80q", path, out), "envoy_missing"), fixEnvoy)
	}
	return fits(path, string(found[1]))
}

// fits tells whether this build can work with a version of Envoy.
func fits(path, got string) error {
	if minor(got) == minor(version.Envoy) {
		return nil
	}
	return hint.Wrap(hint.Code(fmt.Errorf("envoy %s is version %s, this build needs %s", path, got, version.Envoy), "envoy_version"), fixEnvoy)
}

// minor is "1.40" of "1.40.2": a patch release changes no configuration.
func minor(v string) string { return v[:strings.LastIndex(v, ".")] }

// envoy is the child process and the way to talk to it.
type envoy struct {
	agent  *Agent
	config string // path
	client *http.Client
	limits bootstrap.Limits
	pid    atomic.Int64 // of the latest process
	// known has what the first Envoy said of itself when it connected; nil without having said anything, it ended.
	known chan *corev3.BuildVersion
	// own are the levels of the agent's loggers; nil: it has one for ever.
	own *levels.Levels
}

func newEnvoy(a *Agent) (*envoy, error) {
	descriptors, err := raiseDescriptors(bootstrap.WantedDescriptors(a.cfg.Kind))
	if err != nil {
		return nil, err
	}
	if descriptors < bootstrap.LeastDescriptors {
		return nil, hint.Wrapf(fmt.Errorf("the file descriptor limit is %d, but envoy needs at least %d", descriptors, bootstrap.LeastDescriptors),
			"raise RLIMIT_NOFILE (ulimit -Hn, or LimitNOFILE in the systemd unit) to %d", bootstrap.WantedDescriptors(a.cfg.Kind))
	}
	b, err := bootstrap.New(bootstrap.Config{
		Kind: a.cfg.Kind, Instance: a.cfg.Instance, Namespace: a.cfg.Namespace, Zone: a.cfg.Zone,
		AdminSocket: a.sockets.envoy, ADSSocket: a.sockets.ads, Descriptors: descriptors, Unmarked: a.cfg.Unmarked,
	})
	if err != nil {
		return nil, hint.Wrap(err, "choose a shorter socket directory (--run) or instance name")
	}
	limits := bootstrap.LimitsOf(a.cfg.Kind, descriptors)
	a.cfg.Log.Info("envoy's limits", "descriptors", descriptors, "connections", limits.Connections, "inbound", limits.Inbound)
	text, err := bootstrap.JSON(b)
	if err != nil {
		return nil, err
	}
	e := &envoy{agent: a, limits: limits, config: filepath.Join(a.cfg.StateDir, bootstrapFile), known: make(chan *corev3.BuildVersion, 1), own: levels.From(a.cfg.Log)}
	if err := os.WriteFile(e.config, text, 0o600); err != nil {
		return nil, fmt.Errorf("write envoy's bootstrap: %w", err)
	}
	e.client = &http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, "unix", a.sockets.envoy)
		},
		MaxIdleConns: 4, IdleConnTimeout: 5 * time.Second,
	}}
	return e, nil
}

// run keeps an Envoy running until ctx ends.
func (e *envoy) run(ctx context.Context) error {
	defer e.client.CloseIdleConnections()
	// The kernel sends Pdeathsig when the thread that forked ends, not the process: this goroutine keeps its thread.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	wait := backoff{least: 100 * time.Millisecond, most: 10 * time.Second}
	for {
		started := time.Now()
		err := e.once(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		e.met(nil)
		if time.Since(started) > steady {
			wait.reset()
		}
		pause := wait.next()
		e.agent.cfg.Log.Error("envoy exited, restarting it", "err", err, "after", time.Since(started).Round(time.Millisecond), "pause", pause)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pause):
		}
	}
}

// met notes what the first Envoy says of itself.
func (e *envoy) met(v *corev3.BuildVersion) {
	select {
	case e.known <- v:
	default: // it is known already, or nobody asks any more
	}
}

// vet returns an error if the program is none that the agent can work with. An Envoy says which it is when it connects; only one that
// does not is started a second time to be asked.
func (e *envoy) vet(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case v := <-e.known:
			if v != nil {
				return fits(e.agent.cfg.Envoy, versionOf(v))
			}
		case <-time.After(greetWait):
		}
		err := checkEnvoy(e.agent.cfg.Envoy)
		if !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		e.agent.cfg.Log.Warn("envoy has not reported its version yet", "err", err) // on a machine without time a good one is as slow
	}
}

func versionOf(v *corev3.BuildVersion) string {
	return fmt.Sprintf("%d.%d.%d", v.GetVersion().GetMajorNumber(), v.GetVersion().GetMinorNumber(), v.GetVersion().GetPatch())
}

// once runs one Envoy to its end. When ctx ends it is asked to end, then made to.
func (e *envoy) once(ctx context.Context) error {
	if err := os.Remove(e.agent.sockets.envoy); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("replace envoy's socket: %w", err)
	}
	cmd := exec.CommandContext(ctx, e.agent.cfg.Envoy, bootstrap.Args(e.config, e.agent.cfg.Concurrency)...)
	cmd.Env = append(os.Environ(), traffic.PeerVariable+"="+e.agent.identity.party().Name())
	cmd.Stdout, cmd.Stderr = e.agent.cfg.EnvoyLog, e.agent.cfg.EnvoyLog
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = endWait
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start envoy: %w", err)
	}
	e.pid.Store(int64(cmd.Process.Pid))
	e.agent.runtime.changed.Ring()
	return cmd.Wait()
}
