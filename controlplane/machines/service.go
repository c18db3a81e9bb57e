package machines

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/grpc/codes"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/machines/registration"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/telemetry/event"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/identity"
)

// Actions in the cluster's own audit log. The object is a token's ID or a machine's name.
const (
	auditTokenCreated audit.Action = "machine_token_created"
	auditTokenRevoked audit.Action = "machine_token_revoked"
	auditEnrolled     audit.Action = "machine_enrolled"
	auditRevoked      audit.Action = "machine_revoked"
	auditExpired      audit.Action = "machine_expired"
)

// Proxies is the server for this cluster's proxies.
type Proxies interface {
	// BootstrapToken returns the encoded single-use token with which a proxy gets its first certificate.
	BootstrapToken(identity.Record) ([]byte, error)
	// CertificateExpiry returns when a proxy's last certificate expires; zero if it has none.
	CertificateExpiry(mesh.ProxyID) time.Time
	// IsReporting reports whether a workload's proxy has a health stream to any replica.
	IsReporting(mesh.WorkloadName) bool
}

// Config of a Service. All fields are required.
type Config struct {
	Store *Store
	State platform.State
	// Joined reports whether this cluster is in a federation.
	Joined func() bool
	// Registry, Address and CheckRole are platform.Settings.Machines, MachineAddress and MachineRole.
	Registry  platform.Registry
	Address   func(context.Context) (string, error)
	CheckRole func(mesh.ProxyKind) error
	Proxies   Proxies
	Audit     *audit.Log
	Events    *event.Ring
	Now       func() time.Time
	Log       *slog.Logger
}

// Service implements the gRPC services Machines, Enrollment and LocalGateway.
type Service struct {
	adminrpc.UnimplementedMachinesServer
	adminrpc.UnimplementedEnrollmentServer
	adminrpc.UnimplementedLocalGatewayServer
	config   Config
	shares   *shares
	presence *presence
	problems problems
	// registering is read-locked during a registration, so that a revocation sees every entry of its machine.
	registering sync.RWMutex
}

// New returns a Service.
func New(c Config) *Service {
	connected := func(name mesh.WorkloadName) bool { return c.Proxies.IsReporting(name) }
	return &Service{config: c, shares: newShares(c), presence: newPresence(c.Now, connected)}
}

// trust returns this cluster's view of the federation, without which it issues no certificates. Right after a start or a join,
// it waits until the state has it.
func (s *Service) trust(ctx context.Context) (*mesh.Trust, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for range s.config.State.Watch(ctx) {
		if !s.config.Joined() {
			break
		}
		if t := s.config.State.Snapshot().Trust; t != nil {
			return t, nil
		}
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return nil, reject(codes.FailedPrecondition, "alone", "create a federation with isthmus cluster init, or join one with isthmus cluster join",
		"this cluster has not joined a federation, so it cannot issue certificates")
}

// record appends to the audit log. It is called before the change is stored.
func (s *Service) record(ctx context.Context, action audit.Action, object string, g grant) error {
	e := audit.Entry{Action: action, Object: object, Detail: map[string]string{"role": g.role(), "namespace": g.Namespace, "serviceAccount": g.Account}}
	if t := s.config.State.Snapshot().Trust; t != nil {
		e.Actor = string(t.Self)
	}
	_, err := s.config.Audit.Append(ctx, e.By(audit.UserFrom(ctx)))
	return err
}

// group reads the WorkloadGroup of a grant. It returns the zero group if the grant names none.
func (s *Service) group(ctx context.Context, g grant) (config.WorkloadGroup, error) {
	if g.Group == "" {
		return config.WorkloadGroup{}, nil
	}
	stored, err := s.config.Registry.Get(ctx, mesh.ObjectName{Kind: config.KindWorkloadGroup, Namespace: g.Namespace, Name: g.Group})
	if errors.Is(err, config.ErrNotFound) {
		return config.WorkloadGroup{}, reject(codes.NotFound, "not_found", "apply the WorkloadGroup first", "WorkloadGroup %s/%s does not exist", g.Namespace, g.Group)
	} else if err != nil {
		return config.WorkloadGroup{}, err
	}
	group, err := config.WorkloadGroupOf(stored.Object())
	if err == nil && g.Account != "" && group.Account != g.Account {
		err = reject(codes.FailedPrecondition, "invalid", "create a token with the group's service account",
			"WorkloadGroup %s/%s has service account %q, not %q", g.Namespace, g.Group, group.Account, g.Account)
	}
	return group, err
}

// entries returns the WorkloadEntries that machines have registered, by machine.
func (s *Service) entries(ctx context.Context) (map[string][]config.Stored, error) {
	all, _, err := s.config.Registry.List(ctx, config.Query{Kind: config.KindWorkloadEntry})
	if err != nil {
		return nil, fmt.Errorf("list the workloads of machines: %w", err)
	}
	out := map[string][]config.Stored{}
	for _, stored := range all {
		if name := registration.OwnerOf(stored).Machine; name != "" {
			out[name] = append(out[name], stored)
		}
	}
	return out, nil
}

// revoke removes a machine and then its workloads. If the second step fails, repeating the call completes it.
func (s *Service) revoke(ctx context.Context, name string) (*adminpb.RevokeMachineResponse, error) {
	s.registering.Lock()
	defer s.registering.Unlock()
	m, enrolled := s.config.Store.current.Load().Machines[name]
	if enrolled {
		if err := s.remove(ctx, name, m, auditRevoked); err != nil {
			return nil, err
		}
		s.config.Log.Info("machine revoked", "machine", name)
	}
	const again = "the machine is revoked; to remove its workloads, run: isthmus machine revoke %s"
	entries, err := s.entries(ctx)
	if err != nil {
		return nil, hint.Wrapf(err, again, name)
	}
	if !enrolled && len(entries[name]) == 0 {
		return nil, reject(codes.NotFound, "not_found", "list the machines with: isthmus machine list", "machine %.80q not found", name)
	}
	response := &adminpb.RevokeMachineResponse{}
	for _, stored := range entries[name] {
		if err := s.release(ctx, stored); err != nil {
			return nil, hint.Wrapf(err, again, name)
		}
		s.shares.deleted(ctx, stored.Name)
		response.Workloads = append(response.Workloads, stored.Name.Name)
		proxy := mesh.ProxyID{Kind: registration.OwnerOf(stored).Kind, Namespace: stored.Name.Namespace, Instance: stored.Name.Name}
		response.CertificatesExpireUnix = max(response.CertificatesExpireUnix, s.config.Proxies.CertificateExpiry(proxy).Unix())
	}
	return response, nil
}

// remove deletes a machine's enrollment.
func (s *Service) remove(ctx context.Context, name string, m machine, action audit.Action) error {
	defer s.shares.limiters.Delete(name)
	return s.config.Store.update(s.config.Now(), func(next *state) error {
		delete(next.Machines, name)
		return s.record(ctx, action, name, m.grant)
	})
}

// release deletes a machine's WorkloadEntry, or returns an adopted one to the user who wrote it.
func (s *Service) release(ctx context.Context, stored config.Stored) error {
	const attempts = 5 // on Kubernetes, a status update changes the entry's version
	name, owner := stored.Name, registration.OwnerOf(stored)
	for attempt := 1; ; attempt++ {
		change, err := registration.Release(stored)
		if err == nil {
			_, err = s.config.Registry.Commit(ctx, change)
		}
		if _, conflict := errors.AsType[*config.ConflictError](err); conflict && attempt < attempts {
			if stored, err = s.config.Registry.Get(ctx, name); err == nil && registration.OwnerOf(stored) == owner {
				continue
			}
		}
		if err != nil && !errors.Is(err, config.ErrNotFound) {
			return fmt.Errorf("remove %s: %w", name, err)
		}
		return nil
	}
}

func random(n int) []byte {
	b := make([]byte, n)
	rand.Read(b) // never fails
	return b
}
