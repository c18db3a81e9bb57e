package machines

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/machines/registration"
	"isthmus.dev/isthmus/controlplane/telemetry/event"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/identity"
)

// maxSkew is how far a machine's clock may be from the control plane's. Two machines at opposite limits still accept each other's new certificates.
const maxSkew = ca.Backdate / 2

func (s *Service) checkClock(c *adminpb.MachineCredential) error {
	skew, direction := time.Unix(c.GetNowUnix(), 0).Sub(s.config.Now()), "ahead of"
	if skew < 0 {
		direction = "behind"
	}
	if skew.Abs() <= maxSkew {
		return nil
	}
	return reject(codes.FailedPrecondition, adminrpc.CodeClockSkew, "synchronize the clocks of both machines, for example with: timedatectl set-ntp true",
		"this machine's clock is %s %s the control plane's (limit %s)", skew.Abs().Round(time.Second), direction, maxSkew)
}

// Enroll implements adminrpc.EnrollmentServer.
func (s *Service) Enroll(ctx context.Context, r *adminpb.EnrollRequest) (*adminpb.EnrollResponse, error) {
	if err := s.checkClock(r.GetMachine()); err != nil {
		return nil, err
	}
	// Anyone can send this request, so a rejection takes no lock and copies nothing.
	if repeated, err := s.admit(ctx, r); err != nil || repeated {
		return &adminpb.EnrollResponse{}, err
	}
	name, m := r.GetMachine().GetName(), machine{UID: uidPrefix + hex.EncodeToString(random(12)), Enrolled: s.config.Now().UTC().Truncate(time.Second)}
	if address, err := netip.ParseAddr(r.GetAddress()); err == nil && address.Is4() {
		m.Address = address.String()
	}
	if r.GetAddressFixed() {
		m.Binding = fixed
	}
	m = m.seenAt(sourceOf(ctx))
	m.Host = machine{}.hostAfter(senderOf(ctx, r.GetMachine(), ""))
	err := s.config.Store.update(m.Enrolled, func(next *state) error {
		if repeated, err := next.admit(r, m.Enrolled); err != nil || repeated {
			return err
		}
		next.enroll(r, m)
		return s.record(ctx, auditEnrolled, name, next.Machines[name].grant)
	})
	if err != nil {
		return nil, err
	}
	from, _ := peer.FromContext(ctx)
	s.config.Log.Info("machine enrolled", "machine", name, "peer", from.Addr.String())
	return &adminpb.EnrollResponse{}, nil
}

// admit is state.admit for the current state. It also frees the name of a machine of the same autoscaling group that is
// gone, because clouds reuse host names, and rejects a copy that would replace its original.
func (s *Service) admit(ctx context.Context, r *adminpb.EnrollRequest) (repeated bool, err error) {
	current, name := s.config.Store.current.Load(), r.GetMachine().GetName()
	known, t := current.Machines[name], current.Tokens[r.GetTokenId()]
	repeated, err = current.admit(r, s.config.Now())
	switch {
	case status.Code(err) == codes.AlreadyExists && t.MaxMachines > 0 && t.grant == known.grant && s.presence.isGone(known, minExpireAfter):
		return false, s.expire(ctx, name, minExpireAfter)
	case err == nil && !repeated && known.Secret.matches(r.GetReplaces()):
		return false, s.checkHost(name, known, senderOf(ctx, r.GetMachine(), ""), s.allEntries(ctx, name))
	}
	return repeated, err
}

// caller authenticates a machine that needs certificates, and reads its WorkloadGroup.
func (s *Service) caller(ctx context.Context, c *adminpb.MachineCredential) (machine, config.WorkloadGroup, error) {
	m, err := s.config.Store.current.Load().authenticate(c)
	if err == nil {
		err = s.checkClock(c)
	}
	if err != nil {
		return machine{}, config.WorkloadGroup{}, err
	}
	group, err := s.group(ctx, m.grant)
	return m, group, err
}

// Describe implements adminrpc.EnrollmentServer.
func (s *Service) Describe(ctx context.Context, r *adminpb.DescribeMachineRequest) (*adminpb.DescribeMachineResponse, error) {
	m, group, err := s.caller(ctx, r.GetMachine())
	if err != nil {
		return nil, err
	}
	name := r.GetMachine().GetName()
	if err := s.checkHost(name, m, senderOf(ctx, r.GetMachine(), ""), nil); err != nil {
		return nil, err
	}
	response := &adminpb.DescribeMachineResponse{Ports: group.Ports, Probe: group.Probe}
	if !r.GetStatus() {
		return response, nil
	}
	if err := s.shares.pace(name); err != nil {
		return nil, err
	}
	entries, err := s.entries(ctx)
	if err != nil {
		return nil, err
	}
	response.Status = s.view(name, m, entries[name], s.currentProblems())
	return response, nil
}

// Register implements adminrpc.EnrollmentServer.
func (s *Service) Register(ctx context.Context, r *adminpb.RegisterOnMachineRequest) (*adminpb.RegisterWorkloadResponse, error) {
	s.registering.RLock()
	defer s.registering.RUnlock()
	m, group, err := s.caller(ctx, r.GetMachine())
	if err != nil {
		return nil, err
	}
	name, workload := r.GetMachine().GetName(), r.GetWorkload().GetName()
	from := senderOf(ctx, r.GetMachine(), r.GetWorkload().GetAddress())
	// This comes first, so that copies in a restart loop do not use up the original's rate.
	if err := s.checkHost(name, m, from, s.oneEntry(ctx, m, workload)); err != nil {
		return nil, err
	}
	if err := s.shares.pace(name); err != nil {
		return nil, err
	}
	response, err := s.registerFrom(ctx, from, name, m, group, r.GetWorkload())
	s.noteRegistration(ctx, name, m, workload, err)
	if err == nil {
		s.presence.sawWorkload(m.UID, mesh.WorkloadName{Namespace: m.Namespace, Name: workload})
		s.problems.solve(problem{kind: copyProblem, machine: name, uid: m.UID, subject: from.address()})
	}
	return response, err
}

// registerFrom registers a workload for a host that has its machine's enrollment.
func (s *Service) registerFrom(ctx context.Context, from sender, name string, m machine, group config.WorkloadGroup,
	request *adminpb.RegisterWorkloadRequest) (*adminpb.RegisterWorkloadResponse, error) {
	w, err := granted(name, m.grant, group, request)
	if err != nil {
		return nil, err
	}
	next, err := s.confine(ctx, name, m, w)
	if err != nil {
		return nil, err
	}
	next.Host = m.hostAfter(from)
	if m.Role == mesh.EastWest && m.Binding != fixed { // it registers no address
		next.Address = cmp.Or(next.Host.Address, m.Address)
	}
	if err := s.remember(name, m, next); err != nil {
		return nil, err
	}
	if m.Address != "" && next.Address != m.Address {
		s.emit(event.Normal, reasonMoved, name, "its address changed from "+m.Address+" to "+next.Address)
	}
	return s.register(ctx, w, registration.Machine{Machine: name, Enrollment: m.UID, Ports: group.Ports, Weight: group.Weight})
}

// confine holds a workload to its machine's gateway role and address, and returns the machine's next record.
// What the workload's entry already has is allowed: a user wrote it, or it was accepted before.
func (s *Service) confine(ctx context.Context, name string, m machine, w *adminpb.RegisterWorkloadRequest) (machine, error) {
	stored, err := s.entry(ctx, m, w.GetName())
	var existing mesh.Workload
	if err == nil {
		existing = workloadOf(stored)
	} else if !errors.Is(err, config.ErrNotFound) {
		return m, err
	}
	if m, err = s.withRole(ctx, name, m); err != nil {
		return m, err
	}
	if m.choosesGatewayLabels() && (existing.UID != m.UID || !maps.Equal(existing.Labels, w.Labels)) {
		m.GatewayRole = cmp.Or(m.GatewayRole, roleOf(w.Labels))
		if w.Labels, err = gatewayLabels(name, m.GatewayRole, w.Labels); err != nil {
			return m, err
		}
	}
	source := sourceOf(ctx)
	m = m.seenAt(source)
	if w.Address == "" || w.Address == existing.Address.String() && w.Address != source {
		return m, nil
	}
	next, err := m.at(name, w.Address, source, func(address netip.Addr) string {
		return s.config.Store.current.Load().userOf(s.config.State.Snapshot(), m, address)
	})
	if w.Address == existing.Address.String() {
		return next, nil
	}
	return next, err
}

// remember stores a machine's next record, if it differs. If a concurrent request has changed the record in another
// way, the error makes the proxy retry.
func (s *Service) remember(name string, old, next machine) error {
	if reflect.DeepEqual(old, next) {
		return nil
	}
	return s.config.Store.update(s.config.Now(), func(st *state) error {
		if now := st.Machines[name]; !reflect.DeepEqual(now, old) && !reflect.DeepEqual(now, next) {
			return reject(codes.Aborted, "conflict", "try again", "machine %s is being modified concurrently", name)
		}
		st.Machines[name] = next
		return nil
	})
}

// entry reads a WorkloadEntry of a machine's namespace.
func (s *Service) entry(ctx context.Context, m machine, name string) (config.Stored, error) {
	if !mesh.IsLabel(name) {
		return config.Stored{}, reject(codes.InvalidArgument, "invalid", "", "instance name %.80q is not a DNS-1123 label", name)
	}
	return s.config.Registry.Get(ctx, mesh.ObjectName{Kind: config.KindWorkloadEntry, Namespace: m.Namespace, Name: name})
}

// granted returns a request with the identity of a grant and the settings of its group. It rejects a request for anything else.
func granted(name string, g grant, group config.WorkloadGroup, request *adminpb.RegisterWorkloadRequest) (*adminpb.RegisterWorkloadRequest, error) {
	w := &adminpb.RegisterWorkloadRequest{}
	proto.Merge(w, request)
	for _, field := range []struct {
		what  string
		value *string
		want  string
	}{{"role", &w.Kind, string(g.Role)}, {"namespace", &w.Namespace, g.Namespace}, {"service account", &w.ServiceAccount, g.Account}} {
		if *field.value != "" && *field.value != field.want {
			return nil, reject(codes.PermissionDenied, "not_allowed", "enroll the machine with a token for that "+field.what,
				"machine %s is enrolled with %s %s, not %.80s", name, field.what, field.want, *field.value)
		}
		*field.value = field.want
	}
	if g.Group == "" {
		return w, nil
	}
	// Labels decide which Services and policies select a workload, so a group fixes them.
	wanted := map[string]string{}
	maps.Copy(wanted, w.Labels)
	if w.Service != "" {
		wanted["app"] = w.Service
	}
	for _, key := range slices.Sorted(maps.Keys(wanted)) {
		if have, ok := group.Labels[key]; !ok || have != wanted[key] {
			return nil, reject(codes.PermissionDenied, "not_allowed", "omit --label and --service, or add the label to the WorkloadGroup",
				"WorkloadGroup %s/%s determines the labels of machine %s, and does not have %.80s=%.80s", g.Namespace, g.Group, name, key, wanted[key])
		}
	}
	_, zone, _ := strings.Cut(group.Locality, "/")
	zone, _, _ = strings.Cut(zone, "/")
	w.Labels, w.Zone = group.Labels, cmp.Or(w.Zone, zone)
	return w, nil
}

// register writes a workload's objects and returns its proxy's bootstrap token.
func (s *Service) register(ctx context.Context, request *adminpb.RegisterWorkloadRequest, owner registration.Machine) (*adminpb.RegisterWorkloadResponse, error) {
	if _, err := s.trust(ctx); err != nil {
		return nil, err
	}
	registry := machineRegistry{Registry: s.config.Registry, shares: s.shares, machine: owner.Machine}
	w, err := registration.Checked(request)
	if err != nil {
		return nil, err
	}
	if err := registration.Register(ctx, registry, s.config.State.Snapshot(), w, &owner); err != nil {
		return nil, err
	}
	token, err := s.config.Proxies.BootstrapToken(identity.Record{ProxyID: registration.ProxyOf(w), Account: w.GetServiceAccount(), UID: owner.Enrollment})
	if err != nil {
		return nil, err
	}
	return &adminpb.RegisterWorkloadResponse{Token: token}, nil
}

// Deregister implements adminrpc.EnrollmentServer. A workload that the machine has not registered is ignored.
func (s *Service) Deregister(ctx context.Context, r *adminpb.DeregisterOnMachineRequest) (*adminpb.DeregisterWorkloadResponse, error) {
	m, err := s.config.Store.current.Load().authenticate(r.GetMachine())
	if err != nil {
		return nil, err
	}
	if err := s.checkHost(r.GetMachine().GetName(), m, senderOf(ctx, r.GetMachine(), ""), s.oneEntry(ctx, m, r.GetName())); err != nil {
		return nil, err
	}
	s.noteRegistration(ctx, r.GetMachine().GetName(), m, r.GetName(), nil)
	next, err := s.withRole(ctx, r.GetMachine().GetName(), m) // while the entry still shows it
	if err != nil {
		return nil, err
	}
	if err := s.remember(r.GetMachine().GetName(), m, next); err != nil {
		return nil, err
	}
	stored, err := s.entry(ctx, m, r.GetName())
	if err == nil && registration.OwnerOf(stored).Enrollment == m.UID {
		err = s.release(ctx, stored)
		s.shares.deleted(ctx, stored.Name)
	}
	if err != nil && !errors.Is(err, config.ErrNotFound) {
		return nil, err
	}
	return &adminpb.DeregisterWorkloadResponse{}, nil
}

// Unenroll implements adminrpc.EnrollmentServer.
func (s *Service) Unenroll(ctx context.Context, r *adminpb.UnenrollRequest) (*adminpb.RevokeMachineResponse, error) {
	m, err := s.config.Store.current.Load().authenticate(r.GetMachine())
	if err != nil {
		return nil, err
	}
	name := r.GetMachine().GetName()
	if err := s.checkHost(name, m, senderOf(ctx, r.GetMachine(), ""), s.allEntries(ctx, name)); err != nil {
		return nil, err
	}
	return s.revoke(ctx, name)
}
