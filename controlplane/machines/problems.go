package machines

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/machines/registration"
	"isthmus.dev/isthmus/controlplane/telemetry/event"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// The reasons of events about machines. docs/reference/events.md lists them.
const (
	reasonMoved   event.Reason = "Moved"
	reasonExpired event.Reason = "Expired"
)

// Kinds of problems. Each is also the reason of an event.
const (
	copyProblem         event.Reason = "CopyRejected"
	registrationProblem event.Reason = "RegistrationRejected"
)

const (
	// problemLife is how long a problem is reported after it last occurred. Proxies repeat a rejected request sooner.
	problemLife = 2 * time.Minute
	// problemsPerMachine limits what one machine can make the control plane store.
	problemsPerMachine = 8
	// problemsNamed is how many problems a check describes.
	problemsNamed = 5
)

// problem is a request of a machine that was rejected.
type problem struct {
	kind         event.Reason
	machine, uid string
	// subject is the address of a copy, or the name of a workload.
	subject string
}

type occurrence struct {
	problem
	message, fix string
	last         time.Time
}

// problems holds the recent problems, by the UID of their machine.
type problems struct {
	mu sync.Mutex // guards of
	of map[string][]occurrence
}

// add reports whether the problem is new.
func (p *problems) add(o occurrence) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.of == nil {
		p.of = map[string][]occurrence{}
	}
	list := p.of[o.uid]
	if i := slices.IndexFunc(list, func(have occurrence) bool { return have.problem == o.problem }); i >= 0 {
		list[i] = o
		return false
	}
	if len(list) >= problemsPerMachine {
		return false
	}
	p.of[o.uid] = append(list, o)
	return true
}

func (p *problems) solve(solved problem) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if list, ok := p.of[solved.uid]; ok {
		p.of[solved.uid] = slices.DeleteFunc(list, func(o occurrence) bool { return o.problem == solved })
	}
}

// current drops the problems that are over, and returns the others by machine and subject.
func (p *problems) current(now time.Time, enrolled map[string]bool) (all []occurrence) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for uid, list := range p.of {
		p.of[uid] = slices.DeleteFunc(list, func(o occurrence) bool { return !enrolled[uid] || now.Sub(o.last) > problemLife })
		all = append(all, p.of[uid]...)
	}
	maps.DeleteFunc(p.of, func(_ string, list []occurrence) bool { return len(list) == 0 })
	slices.SortFunc(all, func(a, b occurrence) int {
		return cmp.Or(cmp.Compare(a.machine, b.machine), cmp.Compare(a.subject, b.subject))
	})
	return all
}

func (s *Service) currentProblems() []occurrence {
	return s.problems.current(s.config.Now(), s.config.Store.current.Load().uids)
}

// report notes a problem. Only its first occurrence causes an event and a log line.
func (s *Service) report(p problem, message, fix string) {
	if s.problems.add(occurrence{problem: p, message: message, fix: fix, last: s.config.Now()}) {
		s.config.Log.Warn("rejected a request of a machine", "machine", p.machine, "err", message)
		s.emit(event.Warning, p.kind, p.machine, message)
	}
}

func (s *Service) emit(kind event.Type, reason event.Reason, machine, message string) {
	e := event.Event{Type: kind, Reason: reason, Object: mesh.ObjectName{Kind: "Machine", Name: machine}, Message: message}
	if t := s.config.State.Snapshot().Trust; t != nil {
		e.Cluster = t.Self
	}
	s.config.Events.Add(time.Now(), e)
}

// noteRegistration reports a rejected change of a registered workload, whose proxy then runs with its previous
// registration. A first registration fails in front of the user instead.
func (s *Service) noteRegistration(ctx context.Context, name string, m machine, workload string, outcome error) {
	p := problem{kind: registrationProblem, machine: name, uid: m.UID, subject: workload}
	switch status.Code(outcome) {
	case codes.OK:
		s.problems.solve(p)
	case codes.InvalidArgument, codes.PermissionDenied, codes.FailedPrecondition, codes.AlreadyExists:
		if stored, err := s.entry(ctx, m, workload); err == nil && registration.OwnerOf(stored).Enrollment == m.UID {
			rejection, _ := errors.AsType[grpcError](outcome)
			s.report(p, fmt.Sprintf("the new settings of workload %s/%s on machine %s were rejected: %.500s",
				m.Namespace, workload, name, rejection.GRPCStatus().Message()), hint.Of(outcome))
		}
	default: // the proxy retries
	}
}

type grpcError interface {
	error
	GRPCStatus() *status.Status
}

// problemChecks returns a check for each kind of problem that exists.
func (s *Service) problemChecks() (checks []health.Check) {
	all := s.currentProblems()
	for _, c := range []struct {
		kind   event.Reason
		id     string
		status health.Status
	}{
		{kind: copyProblem, id: "machine-copies", status: health.Warn},
		{kind: registrationProblem, id: "machine-registrations", status: health.Fail},
	} {
		found := slices.DeleteFunc(slices.Clone(all), func(o occurrence) bool { return o.kind != c.kind })
		if len(found) == 0 {
			continue
		}
		var messages []string
		for _, o := range found[:min(len(found), problemsNamed)] {
			messages = append(messages, o.message)
		}
		if more := len(found) - len(messages); more > 0 {
			messages = append(messages, fmt.Sprintf("and %d more", more))
		}
		checks = append(checks, health.Check{ID: c.id, Status: c.status, Message: strings.Join(messages, "; "), Hint: found[0].fix})
	}
	return checks
}

// view returns a machine with its workloads and problems.
func (s *Service) view(name string, m machine, entries []config.Stored, all []occurrence) *adminpb.Machine {
	item := &adminpb.Machine{
		Name: name, Grant: m.proto(), Address: m.Address, EnrolledUnix: m.Enrolled.Unix(), ExpireAfterSeconds: m.ExpireAfter,
	}
	rejected := map[string]occurrence{}
	for _, o := range all {
		switch {
		case o.uid != m.UID:
		case o.kind == copyProblem:
			item.Copies = append(item.Copies, o.subject)
		default:
			rejected[o.subject] = o
		}
	}
	for _, e := range entries {
		o, workload := rejected[e.Name.Name], mesh.WorkloadName{Namespace: e.Name.Namespace, Name: e.Name.Name}
		item.Workloads = append(item.Workloads, &adminpb.MachineWorkload{
			Name: workload.Name, Connected: s.config.Proxies.IsReporting(workload), Rejection: o.message, Hint: o.fix,
		})
	}
	return item
}
