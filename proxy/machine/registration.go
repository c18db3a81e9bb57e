//go:build linux

package machine

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/trust/store"
)

const (
	// hostFile, in a proxy's state directory, names the host that the stored identity was issued to.
	hostFile = "host.json"
	// followEvery is how often the host's addresses are read.
	followEvery = time.Second
	// retryEvery and resubmitEvery separate the attempts of a registration that failed, and of one that was rejected.
	retryEvery, resubmitEvery = 3 * time.Second, 15 * time.Second
	// networkTimeout limits the wait for a first address at boot.
	networkTimeout = 15 * time.Second
)

// knownHost is the content of hostFile.
type knownHost struct {
	Address string `json:"address"`
	MAC     string `json:"mac"`
}

// Registration keeps the workload of one proxy registered at this host's address.
type Registration struct {
	enrollment Enrollment
	request    *adminpb.RegisterWorkloadRequest
	state      *store.Dir
	log        *slog.Logger

	mu       sync.Mutex // guards the following
	known    knownHost  // as of the last accepted registration, also that of an earlier process
	accepted bool       // a registration of this process
	answered bool       // the agent no longer repeats its first registration
	last     error
	lastAt   time.Time
}

// NewRegistration returns the Registration of the proxy with a state directory.
func NewRegistration(e Enrollment, request *adminpb.RegisterWorkloadRequest, stateDir string, log *slog.Logger) (*Registration, error) {
	state, err := store.Open(stateDir)
	if err != nil {
		return nil, err
	}
	r := &Registration{enrollment: e, request: request, state: state, log: log}
	if raw, err := state.Read(hostFile); err == nil && json.Unmarshal(raw, &r.known) != nil {
		r.known = knownHost{} // as after an upgrade: the control plane alone decides
	}
	return r, nil
}

// AwaitNetwork waits briefly until a host that had an address has one again. A proxy that starts earlier at boot would
// use its stored identity before it could learn that this host is a copy.
func (r *Registration) AwaitNetwork(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, networkTimeout)
	defer cancel()
	for r.known.Address != "" && r.enrollment.host(nil).GetAddress() == "" && backoff.Sleep(ctx, followEvery/10) {
	}
}

// Register is [Enrollment.Register] for the workload. On a host that shares no address with the one that the stored
// identity was issued to, every failure is that of a copy, so that the proxy never falls back on that identity.
func (r *Registration) Register(ctx context.Context) ([]byte, error) {
	r.mu.Lock()
	running := r.accepted
	r.mu.Unlock()
	token, host, err := r.enrollment.register(ctx, r.request, running)
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil && !r.accepted && hint.CodeOf(err) != adminrpc.CodeNotEnrolled && r.onAnotherHost() {
		err = hint.Wrap(hint.Code(status.Errorf(codes.PermissionDenied,
			"this host is probably a copy of machine %s (%s), whose identity it does not use without a registration: %v",
			r.enrollment.Name, r.known.Address, err), adminrpc.CodeNotEnrolled), "run: sudo isthmus check")
	}
	r.answered = r.answered || err == nil || rejected(err)
	if r.last, r.lastAt = err, time.Now(); err != nil {
		return nil, err
	}
	r.accepted = true
	if now := (knownHost{Address: host.GetAddress(), MAC: host.GetMac()}); now != r.known {
		r.known = now
		raw, err := json.Marshal(now)
		if err == nil {
			err = r.state.Write(hostFile, raw)
		}
		if err != nil {
			r.log.Warn("cannot store this host's address", "err", err)
		}
	}
	return token, nil
}

// rejected reports whether a registration can succeed only after someone has changed something.
func rejected(err error) bool {
	return slices.Contains([]codes.Code{
		codes.InvalidArgument, codes.PermissionDenied, codes.FailedPrecondition, codes.AlreadyExists, codes.NotFound, codes.Unauthenticated,
	}, status.Code(err))
}

// onAnotherHost reports whether this host has neither of the known addresses. It needs mu.
func (r *Registration) onAnotherHost() bool {
	host := r.enrollment.host(nil)
	return host != nil && r.known.MAC != "" && !slices.Contains(host.All, r.known.MAC) && !slices.Contains(host.All, r.known.Address)
}

// Follow registers again when the host has lost its address, and repeats a registration that was rejected, until ctx
// ends. It calls moved once a new address is registered, and returns an error if this host turns out to be a copy.
func (r *Registration) Follow(ctx context.Context, moved func()) error {
	for logged := ""; backoff.Sleep(ctx, followEvery); {
		due, err := r.due()
		if err != nil {
			return err
		}
		if !due {
			continue
		}
		before := r.address()
		attempt, cancel := context.WithTimeout(ctx, 2*connectTimeout)
		_, err = r.Register(attempt)
		cancel()
		if err == nil {
			logged = ""
			r.log.Info("registered the workload again", "address", r.address())
			if r.address() != before {
				moved()
			}
		} else if ctx.Err() == nil && err.Error() != logged {
			logged = err.Error()
			r.log.Warn("cannot update the workload's registration", "err", err, "hint", hint.Of(err))
		}
	}
	return nil
}

// address returns the host's address at the last accepted registration.
func (r *Registration) address() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.known.Address
}

// due reports whether to register now. The agent itself repeats a first registration that got no response.
func (r *Registration) due() (bool, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if IsCopy(r.last) {
		return false, r.last
	}
	switch {
	case rejected(r.last):
		return time.Since(r.lastAt) >= resubmitEvery, nil
	case r.last != nil:
		return r.answered && time.Since(r.lastAt) >= retryEvery, nil
	}
	return r.accepted && r.enrollment.hasMoved(r.known.Address), nil
}

// hasMoved reports whether this host has other addresses instead of the given one.
func (e Enrollment) hasMoved(from string) bool {
	if addresses, err := net.InterfaceAddrs(); e.inspect == nil && (err != nil || slices.Contains(ipv4(addresses), from)) {
		return false // the usual case, without reading every interface
	}
	host := e.host(nil)
	return host.GetAddress() != "" && !slices.Contains(host.GetAll(), from)
}
