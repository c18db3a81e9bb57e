package machine

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/proxy/machine"
	"isthmus.dev/isthmus/proxy/machine/capture"
	"isthmus.dev/isthmus/proxy/machine/sidecarfile"
)

// HasStatus reports whether a command is about this machine: it is enrolled, and nothing selects a cluster.
func HasStatus(g *command.Globals) bool {
	return len(machine.Names(machine.Dir(g.Env))) > 0 && !g.HasCluster()
}

// ReadStatus queries the control plane of each enrollment, and each sidecar. It fails only without the permission to do so.
func ReadStatus(ctx context.Context, g *command.Globals) (s Status, err error) {
	dir, namespaces := machine.Dir(g.Env), map[string]string{}
	for _, name := range machine.Names(dir) {
		e, err := machine.Read(dir, name)
		if errors.Is(err, fs.ErrPermission) {
			return Status{}, hint.Code(err, exit.CodeNotAllowed)
		}
		item := Enrollment{Name: name, Cluster: e.Cluster, Err: err}
		if err == nil {
			limited, cancel := context.WithTimeout(ctx, g.Timeout)
			item.Machine, item.Err = e.Status(limited)
			cancel()
		}
		s.Enrollments, namespaces[name] = append(s.Enrollments, item), e.Namespace
	}
	names, err := sidecarfile.Names(machine.SidecarsDir)
	if err != nil {
		return Status{}, err
	}
	for _, name := range names {
		w := readSidecar(ctx, name)
		if i := slices.IndexFunc(s.Enrollments, func(e Enrollment) bool { return e.Name == w.Enrollment }); i >= 0 {
			w = w.judged(s.Enrollments[i].Machine)
		}
		w.Namespace = namespaces[w.Enrollment]
		s.Workloads = append(s.Workloads, w)
	}
	for _, e := range s.Enrollments {
		for _, other := range e.Machine.GetWorkloads() {
			if !slices.Contains(names, other.GetName()) {
				w := Workload{Name: other.GetName(), Namespace: namespaces[e.Name], Enrollment: e.Name, State: stateRunning}
				s.Workloads = append(s.Workloads, w.judged(e.Machine))
			}
		}
	}
	return s, ctx.Err()
}

// readSidecar returns what this machine knows of a sidecar.
func readSidecar(ctx context.Context, name string) Workload {
	path := sidecarfile.Path(machine.SidecarsDir, name)
	settings, err := sidecarfile.Open(path)
	w := Workload{Name: name, File: path, State: stateReady}
	w.Enrollment, w.Service, w.Ports = settings.Enrollment, settings.Service, settings.Declared()
	if err != nil {
		return w.with("invalid", err)
	}
	if settings.Broken != nil {
		return w.with("invalid", fmt.Errorf("%w; the last valid settings stay in effect", settings.Broken))
	}
	if err := capture.CheckOutbound(settings.File, machine.SidecarsDir); err != nil {
		return w.with("invalid", err)
	}
	logs := "see journalctl -u isthmus-sidecar@" + name
	raw, err := AskAgent(ctx, name, "/health")
	if _, down := errors.AsType[*net.OpError](err); down {
		return w.with("stopped", hint.Wrap(errors.New("the sidecar is not running"), logs))
	}
	var report workloadpb.HealthReport
	if err == nil {
		err = protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(raw, &report)
	}
	if err == nil && !report.GetReady() {
		err = errors.New(report.GetMessage())
	}
	if err != nil {
		return w.with("not ready", hint.Wrap(err, "check that the service is running, and "+logs))
	}
	w.Message = report.GetMessage() // about some of its ports
	return w
}

// AskAgent returns a successful response from the socket of a sidecar that the package's unit runs.
func AskAgent(ctx context.Context, name, path string) ([]byte, error) {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join("/run/isthmus-sidecar", name, "proxy", name, "agent.sock"))
	}
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://agent"+path, nil)
	if err != nil {
		return nil, err
	}
	response, err := client.Do(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }() // only read
	body, err := io.ReadAll(io.LimitReader(response.Body, 1<<20))
	if err == nil && response.StatusCode != http.StatusOK {
		err = errors.New(strings.TrimSpace(string(body)))
	}
	return body, err
}
