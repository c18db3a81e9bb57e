package workload

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gofrs/flock"
	"google.golang.org/protobuf/encoding/protojson"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/atomicfile"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/machine"
	"isthmus.dev/isthmus/proxy/machine/capture"
	"isthmus.dev/isthmus/proxy/machine/sidecarfile"
	"isthmus.dev/isthmus/trust/store"
)

const (
	// lockPath is a file that only root can open. Any user could lock the sidecars' directory.
	lockPath = "/run/isthmus-sidecars.lock"
	// unitPoll is the time between two checks of a starting unit.
	unitPoll = 100 * time.Millisecond
	// resolvedTimeout limits the wait for systemd-resolved, without which most programs still resolve mesh names.
	resolvedTimeout = 15 * time.Second
)

// The units and directories of deploy/package/systemd.
func sidecarUnit(name string) string { return "isthmus-sidecar@" + name + ".service" }
func captureUnit(name string) string { return "isthmus-capture@" + name + ".service" }
func runDir(name string) string      { return "/run/isthmus-sidecar/" + name }
func stateDir(name string) string    { return "/var/lib/isthmus-sidecar/" + name }

// lockSidecars creates the sidecars' directory, and locks it against other commands.
func lockSidecars() (unlock func(), err error) {
	for _, path := range []string{filepath.Dir(machine.SidecarsDir), machine.SidecarsDir} {
		if err = os.Mkdir(path, 0o755); err == nil {
			err = os.Chmod(path, 0o755) // regardless of the umask: the sidecars' user reads the files
		}
		if err != nil && !errors.Is(err, os.ErrExist) {
			return nil, store.WriteError(path, err)
		}
	}
	lock := flock.New(lockPath)
	if locked, err := lock.TryLock(); err != nil {
		return nil, fmt.Errorf("lock the sidecars: %w", err)
	} else if !locked {
		return nil, hint.Wrap(fmt.Errorf("%s is locked", lockPath), "wait for the other 'isthmus workload' command to finish")
	}
	return func() { lock.Close() }, nil
}

// writeFile writes a sidecar's file atomically. It needs the lock, because it removes what a killed command left.
func writeFile(f sidecarfile.File) error {
	path := sidecarfile.Path(machine.SidecarsDir, f.Name)
	if err := atomicfile.Clean(machine.SidecarsDir); err != nil {
		return store.WriteError(path, err)
	}
	return store.WriteError(path, atomicfile.Write(path, []byte(f.Format()), 0o644))
}

// install starts the sidecar, or undoes every step. Enabling the units is the last step, so an enabled sidecar is one that an earlier
// command has completed, and is never undone.
func (a *addition) install(ctx context.Context, p terminal.Printer) error {
	name := a.file.Name
	completed := a.repeated && machine.Systemctl(ctx, "is-enabled", sidecarUnit(name)) == nil
	if !a.repeated || !exists(sidecarfile.Path(machine.SidecarsDir, name)) {
		if err := writeFile(a.file); err != nil {
			return err
		}
	}
	err := a.start(ctx, p)
	if err == nil || completed {
		return err
	}
	undoing, cancel := context.WithTimeout(context.WithoutCancel(ctx), serviceTimeout)
	defer cancel()
	// The rules go first: the service works again at once, and a broken sidecar has nothing to drain.
	_ = machine.Systemctl(undoing, "stop", captureUnit(name)) // uninstall repeats both, and reports their errors
	_ = capture.Remove(name)
	remains, failed := uninstall(undoing, name, func() (machine.Enrollment, error) { return a.enrollment, nil })
	if failed != nil {
		remains = hint.Wrapf(fmt.Errorf("cannot undo the changes: %w", failed), "run: isthmus workload remove %s", name)
	}
	if remains != nil {
		warn(p, remains)
	}
	return err
}

func (a *addition) start(ctx context.Context, p terminal.Printer) error {
	f, began := a.file, time.Now()
	// The sidecar registers too, but its errors would only reach the journal.
	request := &adminpb.RegisterWorkloadRequest{Kind: string(mesh.Sidecar), Name: f.Name, Zone: f.Zone, Labels: f.Labels, Service: f.Service, Export: f.Export}
	for _, port := range f.Ports {
		request.Ports = append(request.Ports, &adminpb.WorkloadPort{Name: port.Name, Number: uint32(port.Port), Protocol: port.Protocol})
	}
	if _, err := a.enrollment.Register(ctx, request); err != nil {
		return err
	}
	// The sidecar starts without its capture unit, so that no connection is redirected before Envoy listens.
	// Its slice is a dependency too.
	if err := machine.Systemctl(ctx, "start", "--job-mode=ignore-dependencies", `system-isthmus\x2dsidecar.slice`, sidecarUnit(f.Name)); err != nil {
		return unitError(ctx, sidecarUnit(f.Name), began, err)
	}
	if err := awaitSidecar(ctx, f.Name, func() error { _, err := askAgent(ctx, f.Name, "/ready"); return err }); err != nil {
		return unitError(ctx, sidecarUnit(f.Name), began, err)
	}
	if err := a.checkPlaintext(ctx); err != nil {
		warn(p, err)
	}
	if err := machine.Systemctl(ctx, "start", captureUnit(f.Name)); err != nil {
		return unitError(ctx, captureUnit(f.Name), began, err)
	}
	var report workloadpb.HealthReport
	if err := awaitSidecar(ctx, f.Name, func() error {
		raw, err := askAgent(ctx, f.Name, "/health")
		if err == nil {
			err = protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(raw, &report)
		}
		if err == nil && !report.GetReady() && len(report.GetPorts()) == 0 { // it has not probed the service yet
			err = errors.New(report.GetMessage())
		}
		return err
	}); err != nil {
		return unitError(ctx, sidecarUnit(f.Name), began, err)
	}
	if report.GetMessage() != "" {
		warn(p, hint.Wrap(errors.New(report.GetMessage()), "the instance gets traffic as soon as the service responds"))
	}
	for _, port := range report.GetPorts() {
		if n := uint16(port.GetPort()); !f.AllUsers && !slices.Contains(f.Declared(), n) {
			warn(p, hint.Wrapf(fmt.Errorf("a Service sends mTLS traffic to port %d of this instance, which is not captured", n),
				"add the port to inboundPorts in %s", sidecarfile.Path(machine.SidecarsDir, f.Name)))
		}
	}
	resolving, cancel := context.WithTimeout(ctx, resolvedTimeout)
	defer cancel()
	for !capture.ResolvedReady(resolving, f) {
		if !backoff.Sleep(resolving, unitPoll) {
			warn(p, hint.Wrapf(errors.New("systemd-resolved does not resolve mesh names yet"), "see journalctl -u %s", captureUnit(f.Name)))
			break
		}
	}
	return machine.Systemctl(ctx, "enable", captureUnit(f.Name), sidecarUnit(f.Name))
}

// awaitSidecar repeats a check until it succeeds, the sidecar exits or ctx ends.
func awaitSidecar(ctx context.Context, name string, check func() error) error {
	var last error
	for {
		err := check()
		if err == nil {
			return nil
		}
		if ctx.Err() == nil || last == nil {
			last = err
		}
		if machine.Systemctl(ctx, "is-active", sidecarUnit(name)) != nil && ctx.Err() == nil {
			return errors.New("it exited")
		}
		if !backoff.Sleep(ctx, unitPoll) {
			return fmt.Errorf("%w: %v", ctx.Err(), last)
		}
	}
}

// askAgent returns a successful response from a sidecar's own socket.
func askAgent(ctx context.Context, name, path string) ([]byte, error) {
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(runDir(name), "proxy", name, "agent.sock"))
	}}}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://agent"+path, nil)
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, 1<<20))
	if err == nil && response.StatusCode != http.StatusOK {
		err = errors.New(strings.TrimSpace(string(body)))
	}
	return body, err
}

// unitError explains why a unit did not start, with the error and the hint that it has logged since then, if any.
func unitError(ctx context.Context, unit string, since time.Time, err error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	_ = exec.CommandContext(ctx, "journalctl", "--sync").Run() // the journal is only for details
	log, _ := exec.CommandContext(ctx, "journalctl", "--unit", unit, fmt.Sprintf("--since=@%d", since.Unix()), "--output=cat", "--lines=50").Output()
	fix := "see journalctl -u " + unit
	for line := range strings.Lines(string(log)) {
		if message, ok := strings.CutPrefix(line, "isthmus-proxy: error: "); ok {
			err = errors.New(strings.TrimSpace(message))
		} else if message, ok := strings.CutPrefix(line, "isthmus-proxy: hint: "); ok {
			fix = strings.TrimSpace(message)
		}
	}
	return hint.Wrap(fmt.Errorf("%s did not start: %w", unit, err), fix)
}
