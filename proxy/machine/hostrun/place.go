// Package hostrun runs the workloads of `isthmus workload run` on a plain machine. Each workload is a pod: a network
// namespace with a sidecar and the user's program, joined to the host by a veth pair.
//
// The calling process stays on the host. It relays what the pod cannot reach by itself (the control plane and DNS), keeps the
// host's rules installed and restarts the sidecar. docs/reference/workload-run.md gives the design and its reasons.
package hostrun

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/transport"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/proxy/machine"
	"isthmus.dev/isthmus/proxy/machine/workload"
)

const adminSocket = "admin.sock"

// Config is what the command line specifies in addition to the workload.
type Config struct {
	// Admin is a control plane's admin socket. Empty selects the machine's enrollment, else the package's control plane.
	Admin string
	// Namespace and Account select among several enrollments.
	Namespace, Account string
	// User runs the program. Empty means the user who called sudo, else the caller.
	User string
	// DefaultProbe lets the enrollment's WorkloadGroup choose the probe.
	DefaultProbe bool
	// Timeout limits the wait for the control plane and the sidecar.
	Timeout time.Duration
	Env     func(string) string
	// Warn receives problems that do not stop the workload.
	Warn func(error)
}

// Place is this machine. It implements workload.Place.
type Place struct {
	config Config
	source source
	// enrollment is the zero value for a control plane on this machine.
	enrollment machine.Enrollment
}

// source says where a workload is registered. Records store it, so it has no secret.
type source struct {
	// Run is the run directory of a control plane on this machine.
	Run string `json:"run,omitempty"`
	// Enrollment is the name of an enrollment in Dir.
	Enrollment string `json:"enrollment,omitempty"`
	Dir        string `json:"dir,omitempty"`
}

// Select finds the control plane that config selects. It changes nothing.
func Select(config Config) (*Place, error) {
	if config.Admin != "" {
		socket, err := filepath.Abs(config.Admin)
		if err != nil {
			return nil, fmt.Errorf("find the admin socket: %w", err)
		}
		if target, err := filepath.EvalSymlinks(socket); err == nil {
			socket = target
		}
		if filepath.Base(socket) != adminSocket {
			return nil, hint.Wrap(exit.Usagef("%s is not a control plane's %s", config.Admin, adminSocket),
				"use "+adminSocket+" in the control plane's --run directory, or enroll this machine with: isthmus machine enroll")
		}
		return &Place{config: config, source: source{Run: filepath.Dir(socket)}}, nil
	}
	dir, err := filepath.Abs(machine.Dir(config.Env))
	if err != nil {
		return nil, fmt.Errorf("find this machine's enrollments: %w", err)
	}
	e, err := machine.Find(dir, machine.Filter{Role: mesh.Sidecar, Namespace: config.Namespace, ServiceAccount: config.Account})
	if err == nil {
		return &Place{config: config, source: source{Enrollment: e.Name, Dir: dir}, enrollment: e}, nil
	}
	if hint.CodeOf(err) != machine.CodeNoEnrollment {
		return nil, err
	}
	if _, missing := os.Stat(machine.ControlPlaneRun); !errors.Is(missing, fs.ErrNotExist) {
		return &Place{config: config, source: source{Run: machine.ControlPlaneRun}}, nil
	}
	return nil, hint.Wrap(hint.Code(fmt.Errorf("no cluster selected: no control plane runs in %s, and %w", machine.ControlPlaneRun, err), exit.CodeUsage),
		hint.Of(err)+"; or select a control plane's socket with --admin, or a demo cluster with --cluster (east, west, north)")
}

// Complete sets the request's cluster and identity to the enrollment's.
func (p *Place) Complete(r *workload.Request) {
	e := p.enrollment
	r.Cluster = cmp.Or(e.Cluster, "the local cluster")
	r.Namespace, r.Account, r.Zone = cmp.Or(e.Namespace, r.Namespace), cmp.Or(e.ServiceAccount, r.Account), cmp.Or(r.Zone, e.Zone)
}

func (p *Place) registrar() machine.Registrar {
	if p.source.Run != "" {
		return machine.Local(p.source.Run)
	}
	return p.enrollment
}

// proxyAddress is where the control plane serves proxies.
func (p *Place) proxyAddress() (transport.Address, error) {
	if p.source.Run != "" {
		return transport.Unix(filepath.Join(p.source.Run, "workload.sock")), nil
	}
	return transport.Parse(p.enrollment.ControlPlane)
}

// describe returns the machine's address, which is invalid if it has none, and the ports to publish. It applies the
// WorkloadGroup's probe to r.
func (p *Place) describe(ctx context.Context, r *workload.Request, outside *hostNetwork) (address netip.Addr, ports []uint16, err error) {
	for _, port := range r.Ports {
		ports = append(ports, port.Number)
	}
	if p.source.Run != "" {
		return outside.address(), ports, nil
	}
	var d machine.Description
	err = untilReachable(ctx, func() (err error) {
		d, err = p.enrollment.Describe(ctx)
		return err
	})
	if err != nil && !errors.Is(err, transport.ErrNoAddress) {
		return address, nil, err
	}
	if p.config.DefaultProbe {
		r.Probe = cmp.Or(d.Probe, r.Probe)
	}
	for _, port := range slices.Sorted(maps.Values(d.Ports)) {
		ports = append(ports, uint16(port))
	}
	address, _ = netip.ParseAddr(d.Address)
	return publishable(address), ports, nil
}

// untilReachable repeats a call while the control plane is unreachable, as it may be at boot. When ctx expires, it returns the
// last reason.
func untilReachable(ctx context.Context, call func() error) error {
	pause := backoff.Backoff{Min: 100 * time.Millisecond, Max: 2 * time.Second}
	var last error
	for {
		err := call()
		if err != nil && last != nil && backoff.ContextErr(ctx) != nil {
			break
		}
		if hint.CodeOf(err) != exit.CodeUnreachable && status.Code(err) != codes.Unavailable {
			return err
		}
		if last = err; !pause.Wait(ctx) {
			break
		}
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	return last
}

func registration(r workload.Request, address netip.Addr) *adminpb.RegisterWorkloadRequest {
	w := &adminpb.RegisterWorkloadRequest{
		Kind: string(mesh.Sidecar), Namespace: r.Namespace, Name: r.Name, ServiceAccount: r.Account, Address: address.String(),
		Zone: r.Zone, Labels: r.Labels, Service: r.Service, Export: r.Export,
	}
	for _, p := range r.Ports {
		w.Ports = append(w.Ports, &adminpb.WorkloadPort{Name: p.Name, Number: uint32(p.Number), Protocol: p.Protocol})
	}
	return w
}
