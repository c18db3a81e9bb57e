package machines

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"
	"google.golang.org/grpc/codes"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/machines/registration"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/quota"
)

const (
	// maxObjectBytes and objectPool keep all machines within half of the embedded etcd.
	maxObjectBytes = 8 << 10
	// A machine's rate limits its history in etcd and its unused bootstrap tokens. The burst allows a reboot.
	registrationsPerSecond, registrationBurst = 2, 512
	// recountAfter limits how often the registry is listed to find objects that users have deleted.
	recountAfter = 5 * time.Second
)

// objectPool has no reserve, because the administrator's objects do not count.
var objectPool = quota.Pool{
	Unit: "registered objects", Size: 16384, Share: 256,
	Fix: "remove unused workloads, and delete the unused Services and ServiceExports that have the annotation " +
		config.AnnotationMachine,
}

// shares accounts for what machines write to the registry.
type shares struct {
	registry platform.Registry
	store    *Store
	now      func() time.Time
	limiters sync.Map // *rate.Limiter by machine name

	// lock guards the following. It is held while objects are created, so that a recount misses none.
	lock    *semaphore.Weighted
	objects *quota.Table[mesh.ObjectName]
	counted time.Time
}

func newShares(c Config) *shares {
	return &shares{
		registry: c.Registry, store: c.Store, now: c.Now,
		lock: semaphore.NewWeighted(1), objects: quota.NewTable[mesh.ObjectName](objectPool),
	}
}

// partyOf returns the party of a machine. The name is empty for the gateway on the control plane's own machine.
func partyOf(machine string) quota.Party {
	if machine == "" {
		return "the local gateway"
	}
	return quota.Party("machine " + machine)
}

// pace counts a registration, and rejects it beyond the machine's rate. Proxies retry that error.
func (s *shares) pace(machine string) error {
	limiter, _ := s.limiters.LoadOrStore(machine, rate.NewLimiter(registrationsPerSecond, registrationBurst))
	if limiter.(*rate.Limiter).AllowN(s.now(), 1) {
		return nil
	}
	return reject(codes.ResourceExhausted, quota.Code, "try again in a second, and check for a proxy in a restart loop",
		"%s exceeds its limit of %d registrations per second", partyOf(machine), registrationsPerSecond)
}

// recount reads the machines' objects from the registry, unless it has just done so. It needs the lock.
func (s *shares) recount(ctx context.Context) error {
	if s.now().Sub(s.counted).Abs() < recountAfter {
		return nil
	}
	objects, machines := quota.NewTable[mesh.ObjectName](objectPool), s.store.current.Load().Machines
	for _, kind := range []string{config.KindWorkloadEntry, config.KindService, config.KindServiceExport} {
		all, _, err := s.registry.List(ctx, config.Query{Kind: kind})
		if err != nil {
			return fmt.Errorf("count the objects of machines: %w", err)
		}
		for _, stored := range all {
			owner := registration.OwnerOf(stored)
			namespace := machines[owner.Machine].Namespace // users of other namespaces can write the annotation too
			if owner == (registration.Owner{Kind: mesh.EastWest}) {
				namespace = mesh.SystemNamespace
			}
			if namespace == stored.Name.Namespace && !owner.Adopted {
				objects.Charge(stored.Name, partyOf(owner.Machine))
			}
		}
	}
	s.objects, s.counted = objects, s.now()
	return nil
}

// create commits changes that add the named objects to a party's share.
func (s *shares) create(ctx context.Context, party quota.Party, names []mesh.ObjectName, changes []config.Change) ([]int64, error) {
	if err := s.lock.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer s.lock.Release(1)
	if s.counted.IsZero() || s.objects.Admit(party, len(names)) != nil {
		if err := s.recount(ctx); err != nil {
			return nil, err
		}
	}
	if err := s.objects.Admit(party, len(names)); err != nil {
		return nil, fmt.Errorf("create %s: %w", names[0], err)
	}
	versions, err := s.registry.Commit(ctx, changes...)
	if _, conflict := errors.AsType[*config.ConflictError](err); !conflict { // a write that timed out may have happened
		for _, name := range names {
			s.objects.Charge(name, party)
		}
	}
	return versions, err
}

// deleted returns an object to its machine's share. If ctx ends first, the next recount does that.
func (s *shares) deleted(ctx context.Context, name mesh.ObjectName) {
	if s.lock.Acquire(ctx, 1) != nil {
		return
	}
	defer s.lock.Release(1)
	if _, err := s.registry.Get(ctx, name); errors.Is(err, config.ErrNotFound) { // unless it was created again
		s.objects.Release(name)
	}
}

func (s *shares) warning(ctx context.Context) error {
	if err := s.lock.Acquire(ctx, 1); err != nil {
		return err
	}
	defer s.lock.Release(1)
	if err := s.recount(ctx); err != nil {
		return err
	}
	return s.objects.Warning()
}

// Checks reports the machines' problems, and the limits that they approach. It returns nothing otherwise.
func (s *Service) Checks(ctx context.Context) []health.Check {
	if len(s.config.Store.current.Load().Machines) == 0 {
		return nil
	}
	const timeout = 2 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	checks := s.problemChecks()
	// Another check reports a registry that does not respond.
	if err := s.shares.warning(ctx); hint.CodeOf(err) == quota.Code {
		checks = append(checks, health.Unless(err, "machine-quota", health.Warn, ""))
	}
	return checks
}

// machineRegistry is the registry as one machine writes to it. The limits apply to objects of every kind.
type machineRegistry struct {
	platform.Registry
	shares  *shares
	machine string
}

// Commit implements platform.Registry. It skips a write that changes nothing, so a proxy can restart at any limit.
func (r machineRegistry) Commit(ctx context.Context, changes ...config.Change) ([]int64, error) {
	changes = slices.Clone(changes)
	var created []mesh.ObjectName
	for i, change := range changes {
		var old config.Stored
		var err error
		if change.Expect == config.Absent {
			created = append(created, change.Name)
			changes[i], err = registration.Attribute(change, r.machine)
		} else {
			old, err = r.Get(ctx, change.Name)
		}
		if err != nil && !errors.Is(err, config.ErrNotFound) { // the write reports a deletion as a conflict
			return nil, err
		}
		next := config.Stored{Name: change.Name, JSON: changes[i].JSON}
		if old.JSON == nil || !reflect.DeepEqual(specOf(old), specOf(next)) {
			if err := checkObject(old, next); err != nil {
				return nil, err
			}
		} else if len(changes) == 1 && registration.OwnerOf(old) == registration.OwnerOf(next) {
			return []int64{old.Version}, nil
		}
	}
	if len(created) == 0 {
		return r.Registry.Commit(ctx, changes...)
	}
	return r.shares.create(ctx, partyOf(r.machine), created, changes)
}

// specOf returns an object's spec, or nil if it is missing or unreadable.
func specOf(stored config.Stored) map[string]any {
	var object struct{ Spec map[string]any }
	if err := json.Unmarshal(stored.JSON, &object); err != nil {
		return nil
	}
	return object.Spec
}

// checkObject limits an object's size, and applies Kubernetes' rules to the labels that old does not have.
func checkObject(old, next config.Stored) error {
	had, _ := specOf(old)["labels"].(map[string]any)
	labels, _ := specOf(next)["labels"].(map[string]any)
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		value, _ := labels[key].(string)
		if !validLabel(key, value) && had[key] != value {
			const fix = "as in Kubernetes, a label's name and value have at most 63 letters, digits, '-', '_' and '.', " +
				"and start and end with a letter or digit; the name can have a DNS prefix"
			return reject(codes.InvalidArgument, "invalid", fix, "%s: invalid label %.80q with value %.80q", next.Name, key, value)
		}
	}
	if len(next.JSON) > max(maxObjectBytes, len(old.JSON)) {
		return reject(codes.InvalidArgument, "too_large", "use fewer labels or ports, or apply the object as an administrator",
			"%s has %d bytes, and a machine may register at most %d", next.Name, len(next.JSON), maxObjectBytes)
	}
	return nil
}

var labelPart = regexp.MustCompile(`^[[:alnum:]]([-\w.]{0,61}[[:alnum:]])?$`)

func validLabel(key, value string) bool {
	if prefix, name, ok := strings.Cut(key, "/"); ok && mesh.IsObjectName(prefix) {
		key = name
	}
	return labelPart.MatchString(key) && (value == "" || labelPart.MatchString(value))
}
