package hostrun

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protojson"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/netns"
	"isthmus.dev/isthmus/proxy/envoy/locate"
	"isthmus.dev/isthmus/proxy/machine/workload"
)

// Names in a workload's directory.
const (
	socketsDir = "proxy" // the sidecar creates its sockets below this directory of its --run
	keysDir    = "keys"
	logFile    = "sidecar.log"
	// controlPlaneSocket is where a sidecar looks for its control plane by default.
	controlPlaneSocket = "workload.sock"
	workloadAPISocket  = "svid.sock"
)

const (
	// maxLog is the size in bytes at which the log is rotated. It is usually in memory.
	maxLog = 1 << 20
	// quotedLines of the log are shown for a sidecar that does not start.
	quotedLines = 6
	healthLimit = time.Second
)

// sidecar runs a pod's isthmus-proxy.
type sidecar struct {
	proxy, envoy string
	request      workload.Request
	account      account
	claim        *claim
	pod          *netns.Namespace
	log          rotatingLog
}

// findPrograms locates isthmus-proxy beside this binary, else on PATH, and its Envoy.
func (s *sidecar) findPrograms() error {
	own, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this binary: %w", err)
	}
	if s.proxy, err = exec.LookPath(filepath.Join(filepath.Dir(own), "isthmus-proxy")); err != nil {
		if s.proxy, err = exec.LookPath("isthmus-proxy"); err != nil {
			return hint.Wrap(fmt.Errorf("isthmus-proxy is neither in %s nor on PATH", filepath.Dir(own)), "install the Isthmus package, or all binaries of a release")
		}
	}
	s.envoy, err = locate.Envoy("")
	return err
}

// prepare creates the directories that only the sidecar can open.
func (s *sidecar) prepare() error {
	s.log.path = s.claim.path(logFile)
	for _, name := range []string{socketsDir, keysDir} {
		if err := errors.Join(os.Mkdir(s.claim.path(name), 0o700), s.account.own(s.claim.path(name))); err != nil {
			return fmt.Errorf("create the sidecar's directories: %w", err)
		}
	}
	return nil
}

// marked reports whether the sidecar runs as the caller. It then needs CAP_NET_ADMIN, to mark its connections.
func (s *sidecar) marked() bool { return s.account.credential == nil }

func (s *sidecar) args() []string {
	r := s.request
	args := []string{
		"sidecar", "--run", s.claim.path(), "--dir", s.claim.path(keysDir), "--name", r.Name, "--namespace", r.Namespace, "--zone", r.Zone,
		"--envoy", s.envoy, "--dns-upstream", dnsRelay, "--probe", r.Probe, "--redirect=" + strconv.FormatBool(s.marked()),
	}
	if r.MetricsPort != 0 {
		args = append(args, "--application-metrics-port", fmt.Sprint(r.MetricsPort), "--application-metrics-path", r.MetricsPath)
	}
	if r.WorkloadAPI {
		args = append(args, "--workload-api-socket", s.claim.path(socketsDir, workloadAPISocket))
	}
	return args
}

// start returns a channel that receives how the sidecar has exited. Without a token it uses its stored identity.
func (s *sidecar) start(token []byte) (<-chan error, error) {
	cmd := exec.Command(s.proxy, s.args()...)
	if token != nil {
		cmd.Args, cmd.Stdin = append(cmd.Args, "--token-fd", "0"), bytes.NewReader(token)
	}
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = "/", []string{"PATH=" + os.Getenv("PATH")}, &s.log, &s.log, time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Credential: s.account.credential}
	var allowed []uintptr
	if s.marked() {
		cmd.SysProcAttr.AmbientCaps = []uintptr{unix.CAP_NET_ADMIN}
		allowed = []uintptr{unix.CAP_NET_ADMIN, unix.CAP_DAC_READ_SEARCH} // root may run binaries from a user's home directory
	}
	exited := make(chan error, 1)
	err := spawn(cmd, func() error { return errors.Join(s.pod.Enter(), confine(allowed...)) }, func() {
		if err := cmd.Wait(); err != nil {
			exited <- err
		}
		close(exited)
	})
	if errors.Is(err, os.ErrPermission) && !s.marked() {
		err = hint.Wrap(err, "the user isthmus-proxy must be able to run it and Envoy; use the package's binaries, or move these to a public directory")
	}
	if err != nil {
		return nil, fmt.Errorf("start the sidecar: %w", err)
	}
	return exited, nil
}

// awaitReady returns the first report that lists the ports, if there are any. It fails with the end of the log if the sidecar
// exits or ctx expires first.
func (s *sidecar) awaitReady(ctx context.Context, exited <-chan error) (*workloadpb.HealthReport, error) {
	pause := backoff.Backoff{Min: 10 * time.Millisecond, Max: 100 * time.Millisecond}
	for {
		if report, _ := s.health(ctx); report.GetReady() || len(report.GetPorts()) > 0 {
			return report, nil
		}
		select {
		case how := <-exited:
			return nil, hint.Code(fmt.Errorf("the sidecar exited before it was ready (%v); its log ends with:\n%s", how, s.log.tail()), "not_ready")
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.Canceled) {
				return nil, ctx.Err()
			}
			return nil, fmt.Errorf("wait for the sidecar: %w; its log ends with:\n%s", ctx.Err(), s.log.tail())
		case <-time.After(pause.Next()):
		}
	}
}

func (s *sidecar) health(ctx context.Context) (*workloadpb.HealthReport, error) {
	ctx, cancel := context.WithTimeout(ctx, healthLimit)
	defer cancel()
	raw, err := s.ask(ctx, http.MethodGet, "/health")
	if err != nil {
		return nil, err
	}
	report := &workloadpb.HealthReport{}
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(raw, report); err != nil {
		return nil, fmt.Errorf("read the sidecar's status: %w", err)
	}
	return report, nil
}

// supervise restarts the sidecar whenever it exits, until ctx is done.
func (s *sidecar) supervise(ctx context.Context, exited <-chan error, warn func(error)) {
	pause := backoff.Backoff{Min: 100 * time.Millisecond, Max: 10 * time.Second}
	for started := time.Now(); ; started = time.Now() {
		var how error
		select {
		case how = <-exited:
		case <-ctx.Done():
			return
		}
		if time.Since(started) > pause.Max {
			pause.Reset()
		}
		if how == nil {
			how = errors.New("exit status 0")
		}
		for how != nil {
			if !pause.Wait(ctx) {
				return
			}
			warn(hint.Wrap(fmt.Errorf("restarting the sidecar, which has stopped: %w", how), "see its log: "+s.log.path))
			exited, how = s.start(nil)
		}
	}
}

// dial connects to a socket of the sidecar. The sidecar owns the directory, so the peer is checked: a link could lead anywhere.
func (s *sidecar) dial(ctx context.Context, names ...string) (net.Conn, error) {
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", s.claim.path(append([]string{socketsDir}, names...)...))
	if err != nil {
		return nil, err
	}
	var peer *unix.Ucred
	if raw, err := conn.(*net.UnixConn).SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { peer, _ = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	}
	if peer == nil || int(peer.Uid) != s.account.uid() {
		conn.Close()
		return nil, errors.New("the socket does not belong to the sidecar")
	}
	return conn, nil
}

// ask sends a request to the sidecar's status socket.
func (s *sidecar) ask(ctx context.Context, method, path string) ([]byte, error) {
	client := http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return s.dial(ctx, s.request.Name, "agent.sock")
		},
	}}
	request, err := http.NewRequestWithContext(ctx, method, "http://agent"+path, nil)
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the sidecar responded to %s with %s", path, response.Status)
	}
	return io.ReadAll(io.LimitReader(response.Body, 1<<20))
}

// rotatingLog appends to a file, and retains one older file. It never fails, because a full disk must not stop the sidecar.
type rotatingLog struct {
	path string
}

func (l *rotatingLog) Write(p []byte) (int, error) {
	if info, err := os.Stat(l.path); err == nil && info.Size() > maxLog {
		_ = os.Rename(l.path, l.path+".1")
	}
	if f, err := os.OpenFile(l.path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600); err == nil {
		_, _ = f.Write(p)
		f.Close()
	}
	return len(p), nil
}

func (l *rotatingLog) tail() string {
	raw, _ := os.ReadFile(l.path)
	lines := strings.Split(strings.TrimSpace(string(raw)), "\n")
	return strings.Join(lines[max(0, len(lines)-quotedLines):], "\n")
}
