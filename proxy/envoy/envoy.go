// Package envoy runs Envoy as a child process and restarts it when it exits. It also holds the client of Envoy's admin API,
// and the two users of that API that change Envoy: runtime keys and the control plane's inspection requests.
package envoy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
	"isthmus.dev/isthmus/proxy/envoy/bootstrap"
	"isthmus.dev/isthmus/proxy/envoy/locate"
	"isthmus.dev/isthmus/proxy/tcpconn/reset"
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

// Find makes sure that there is a program. Which it is shows when it runs: see vet.
func Find(path string) error {
	if _, err := exec.LookPath(path); err != nil {
		return hint.Wrap(hint.Code(fmt.Errorf("find envoy: %w", err), "envoy_missing"), locate.EnvoyHint)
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
		return hint.Wrap(hint.Code(fmt.Errorf("run envoy %s: %w", path, err), "envoy_missing"), locate.EnvoyHint)
	}
	found := versionPattern.FindSubmatch(out)
	if found == nil {
		return hint.Wrap(hint.Code(fmt.Errorf("%s is not an envoy binary: it printed %.80q", path, out), "envoy_missing"), locate.EnvoyHint)
	}
	return fits(path, string(found[1]))
}

// fits tells whether this build can work with a version of Envoy.
func fits(path, got string) error {
	if minor(got) == minor(version.Envoy) {
		return nil
	}
	return hint.Wrap(hint.Code(fmt.Errorf("envoy %s is version %s, this build needs %s", path, got, version.Envoy), "envoy_version"), locate.EnvoyHint)
}

// minor is "1.40" of "1.40.2": a patch release changes no configuration.
func minor(v string) string { return v[:strings.LastIndex(v, ".")] }

// Config configures a Supervisor.
type Config struct {
	Path        string           // of the Envoy binary
	Bootstrap   bootstrap.Config // New sets its Descriptors and Memory
	Reset       reset.Socket     // empty for none
	StateDir    string           // receives the bootstrap file
	Concurrency int              // worker threads; 0 means 1
	LogLevel    string           // empty means the bootstrap package's default
	Output      io.Writer        // receives Envoy's stdout and stderr
	// Party identifies the workload in metrics. It is called each time Envoy starts.
	Party func() traffic.Party
	Log   *slog.Logger
}

// Supervisor keeps one Envoy process running. New sets the exported fields, which do not change.
type Supervisor struct {
	Admin   *Admin
	Runtime *Runtime
	Limits  bootstrap.Limits
	// Spare is the number of file descriptors for upstream connections.
	Spare uint64
	// Memory is the limit in bytes that the HTTP/2 windows must fit, or 0. An ingress gateway sheds load instead.
	Memory uint64

	cfg    Config
	config string       // path
	pid    atomic.Int64 // of the latest process
	// known has what the first Envoy said of itself when it connected; nil without having said anything, it ended.
	known chan *corev3.BuildVersion
}

// New raises the file descriptor limit and writes Envoy's bootstrap file.
func New(cfg Config) (*Supervisor, error) {
	descriptors, err := raiseDescriptors(bootstrap.WantedDescriptors(cfg.Bootstrap.Kind))
	if err != nil {
		return nil, err
	}
	if descriptors < bootstrap.LeastDescriptors {
		return nil, hint.Wrapf(fmt.Errorf("the file descriptor limit is %d, but envoy needs at least %d", descriptors, bootstrap.LeastDescriptors),
			"raise RLIMIT_NOFILE (ulimit -Hn, or LimitNOFILE in the systemd unit) to %d", bootstrap.WantedDescriptors(cfg.Bootstrap.Kind))
	}
	cfg.Bootstrap.Descriptors, cfg.Bootstrap.Memory = descriptors, memoryLimit(cfg)
	b, err := bootstrap.New(cfg.Bootstrap)
	if err != nil {
		return nil, hint.Wrap(err, "choose a shorter socket directory (--run) or instance name")
	}
	if cfg.Reset != "" {
		b.StaticResources.Listeners = append(b.StaticResources.Listeners, cfg.Reset.Listener())
	}
	limits := bootstrap.LimitsOf(cfg.Bootstrap.Kind, descriptors)
	cfg.Log.Info("envoy's limits", "descriptors", descriptors, "connections", limits.Connections, "inbound", limits.Inbound)
	text, err := bootstrap.JSON(b)
	if err != nil {
		return nil, err
	}
	e := &Supervisor{
		Admin: NewAdmin(cfg.Bootstrap.AdminSocket), Runtime: &Runtime{}, Limits: limits,
		Spare: limits.Connections + descriptors - min(descriptors, bootstrap.WantedDescriptors(cfg.Bootstrap.Kind)),
		cfg:   cfg, config: filepath.Join(cfg.StateDir, bootstrapFile), known: make(chan *corev3.BuildVersion, 1),
	}
	if cfg.Bootstrap.Kind != mesh.Ingress {
		e.Memory = cfg.Bootstrap.Memory
	}
	if err := os.WriteFile(e.config, text, 0o600); err != nil {
		return nil, fmt.Errorf("write envoy's bootstrap: %w", err)
	}
	return e, nil
}

// Run runs Envoy until ctx ends. It fails if the binary is not a supported version of Envoy.
func (e *Supervisor) Run(ctx context.Context) error {
	defer e.Admin.client.CloseIdleConnections()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return e.run(ctx) })
	group.Go(func() error { return e.vet(ctx) })
	group.Go(func() error { return e.Admin.count(ctx) })
	group.Go(func() error { return e.Runtime.run(ctx, e.Admin, e.PID) })
	return group.Wait()
}

// PID returns the ID of the latest Envoy process, or 0 before the first.
func (e *Supervisor) PID() int64 { return e.pid.Load() }

// CheckVersion records the version that Envoy reports on its xDS stream, and returns an error if it is not supported.
func (e *Supervisor) CheckVersion(v *corev3.BuildVersion) error {
	e.met(v)
	return fits(e.cfg.Path, versionOf(v))
}

// run keeps an Envoy running until ctx ends.
func (e *Supervisor) run(ctx context.Context) error {
	// The kernel sends Pdeathsig when the thread that forked ends, not the process: this goroutine keeps its thread.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	wait := backoff.Backoff{Min: 100 * time.Millisecond, Max: 10 * time.Second}
	for {
		started := time.Now()
		err := e.once(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		e.met(nil)
		if time.Since(started) > steady {
			wait.Reset()
		}
		pause := wait.Next()
		e.cfg.Log.Error("envoy exited, restarting it", "err", err, "after", time.Since(started).Round(time.Millisecond), "pause", pause)
		if !backoff.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
}

// met notes what the first Envoy says of itself.
func (e *Supervisor) met(v *corev3.BuildVersion) {
	select {
	case e.known <- v:
	default: // it is known already, or nobody asks any more
	}
}

// vet returns an error if the program is none that the agent can work with. An Envoy says which it is when it connects; only one that
// does not is started a second time to be asked.
func (e *Supervisor) vet(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case v := <-e.known:
			if v != nil {
				return fits(e.cfg.Path, versionOf(v))
			}
		case <-time.After(greetWait):
		}
		err := checkEnvoy(e.cfg.Path)
		if !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		e.cfg.Log.Warn("envoy has not reported its version yet", "err", err) // on a machine without time a good one is as slow
	}
}

func versionOf(v *corev3.BuildVersion) string {
	return fmt.Sprintf("%d.%d.%d", v.GetVersion().GetMajorNumber(), v.GetVersion().GetMinorNumber(), v.GetVersion().GetPatch())
}

// once runs one Envoy to its end. When ctx ends it is asked to end, then made to.
func (e *Supervisor) once(ctx context.Context) error {
	if err := os.Remove(e.cfg.Bootstrap.AdminSocket); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("replace envoy's socket: %w", err)
	}
	args := bootstrap.Args(e.config, e.cfg.Concurrency)
	if e.cfg.LogLevel != "" {
		args[slices.Index(args, "--log-level")+1] = e.cfg.LogLevel
	}
	cmd := exec.CommandContext(ctx, e.cfg.Path, args...)
	cmd.Env = append(os.Environ(), traffic.PeerVariable+"="+e.cfg.Party().Name())
	output := &quiet{to: e.cfg.Output}
	cmd.Stdout, cmd.Stderr = output, output
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = endWait
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start envoy: %w", err)
	}
	e.pid.Store(int64(cmd.Process.Pid))
	e.Runtime.changed.Ring()
	return cmd.Wait()
}
