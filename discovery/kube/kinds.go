package kube

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/cache"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// discoverEvery is how often the served APIs are discovered. discoverSoon is the pause during start-up.
const discoverEvery, discoverSoon = 5 * time.Second, time.Second

// usedKinds are the kinds by name. config.KindNamed is too slow to call for each object.
var usedKinds = func() map[string]config.Kind {
	all := map[string]config.Kind{}
	for _, k := range config.Kinds() {
		all[k.Name] = k
	}
	return all
}()

// usedKind returns the kind of a resource that configures the mesh. Other resources are watched only to report that they have no effect.
func usedKind(r schema.GroupResource) (config.Kind, bool) {
	for _, k := range usedKinds {
		if k.Group == r.Group && k.Resource() == r.Resource {
			return k, true
		}
	}
	return config.Kind{}, false
}

func used(r schema.GroupResource) bool {
	_, ok := usedKind(r)
	return ok || isGatewayContext(r)
}

// kindWatch is the watch of one configuration resource. Its feed outlives a change of version, so the next list is applied as a diff.
type kindWatch struct {
	resource schema.GroupResource
	feed     *feed
	served   atomic.Bool           // the last discovery listed the resource
	failure  atomic.Pointer[error] // of the last list request; nil if it succeeded

	// Owned by Source.followKinds.
	version string
	stop    func() // ends the reflector and waits for it
}

func (w *kindWatch) listed() bool {
	select {
	case <-w.feed.listed:
		return true
	default:
		return false
	}
}

// kindWatches are the watches of a Source.
type kindWatches struct {
	mu  sync.Mutex // guards all
	all []*kindWatch
}

func (k *kindWatches) list() []*kindWatch {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Clone(k.all)
}

// followKinds watches every configuration resource in a version that is served, until ctx ends. It declares the source synced when
// all used kinds have been listed: a policy that exists but cannot be read must not look absent.
func (s *Source) followKinds(ctx context.Context, group *errgroup.Group) error {
	reported := ""
	for synced := false; ; {
		soon := time.After(discoverSoon)
		served, err := s.client.watchedResources(ctx)
		if err == nil {
			s.watchKinds(ctx, group, served)
		}
		if err == nil && !synced {
			if synced, err = s.awaitKinds(ctx); synced {
				s.valid.prune()
				s.synced.Store(true)
				if err := s.config.Send(ctx, mesh.Synced{Source: mesh.SourceRegistry}); err != nil {
					return s.ended(ctx, err)
				}
			}
		}
		if err != nil && err.Error() != reported && ctx.Err() == nil {
			reported = err.Error()
			s.config.Logger.Warn("cannot read the mesh configuration", "err", err, "serving", synced)
		}
		if synced {
			soon = time.After(discoverEvery)
		}
		select {
		case <-soon:
		case <-ctx.Done():
			return nil
		}
	}
}

// watchKinds starts the watches of new resources, and restarts those whose version has changed. The watch of a resource that has
// disappeared continues with its objects, so that a wrong discovery response removes no policy.
func (s *Source) watchKinds(ctx context.Context, group *errgroup.Group, served []schema.GroupVersionResource) {
	known := map[schema.GroupResource]*kindWatch{}
	for _, w := range s.kinds.list() {
		known[w.resource] = w
		w.served.Store(slices.ContainsFunc(served, func(r schema.GroupVersionResource) bool { return r.GroupResource() == w.resource }))
	}
	for _, r := range served {
		w := known[r.GroupResource()]
		switch {
		case w == nil:
			newFeed := s.configuration
			if isEntries(r) {
				newFeed = s.entryFeed
			} else if isGatewayContext(r.GroupResource()) {
				newFeed = s.contextFeed
			}
			w = &kindWatch{resource: r.GroupResource(), feed: s.connect(ctx, s.observed(newFeed(r)))}
			w.served.Store(true)
			s.kinds.mu.Lock()
			s.kinds.all = append(s.kinds.all, w)
			s.kinds.mu.Unlock()
		case w.version == r.Version:
			continue
		default:
			w.stop()
			s.config.Logger.Info("the served version of a CRD has changed", "resource", w.resource.String(), "version", r.Version)
		}
		w.version, w.feed.from = r.Version, w.observing(s.client.objects(r))
		watching, cancel := context.WithCancel(ctx)
		ended := make(chan struct{})
		w.stop = func() { cancel(); <-ended }
		reflector := w.feed.reflector(s.client)
		group.Go(func() error {
			defer close(ended)
			defer cancel()
			reflector.RunWithContext(watching)
			return nil
		})
	}
}

// observing records the outcome of the list requests of from.
func (w *kindWatch) observing(from *cache.ListWatch) *cache.ListWatch {
	list := from.ListWithContextFunc
	from.ListWithContextFunc = func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
		objects, err := list(ctx, o)
		if err != nil && ctx.Err() == nil {
			w.failure.Store(&err)
		}
		return objects, err
	}
	w.feed.replaced = func() { w.failure.Store(nil) } // a streamed list makes no list request
	return from
}

// awaitKinds waits up to discoverSoon for the first list of each used kind that is served. The error names one that fails.
func (s *Source) awaitKinds(ctx context.Context) (listed bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, discoverSoon)
	defer cancel()
	listed = true
	for _, w := range s.kinds.list() {
		if !used(w.resource) || !w.served.Load() || await(ctx, w.feed) || w.listed() {
			continue
		}
		listed = false
		if failure := w.failure.Load(); failure != nil && err == nil {
			err = fmt.Errorf("list %s: %w", w.resource, *failure)
		}
	}
	return listed, err
}

// Checks reports the used kinds that cannot be listed. It returns nothing while all can.
func (s *Source) Checks() []health.Check {
	check := health.Check{
		ID: "watches", Status: health.Warn,
		Hint: "check the ClusterRole isthmus-controlplane and the CRDs' conversion webhooks; a control plane that restarts in this state does not serve",
	}
	var names []string
	var first error
	for _, w := range s.kinds.list() {
		failure := w.failure.Load()
		if failure == nil || !used(w.resource) || !w.served.Load() {
			continue
		}
		if names = append(names, w.resource.String()); first == nil {
			first = *failure
		}
		if !w.listed() {
			check.Status = health.Fail
		}
	}
	if first == nil {
		return nil
	}
	check.Message = fmt.Sprintf("cannot list %s, so changes to these objects have no effect: %s", hint.Several(names, 3), strings.TrimSpace(first.Error()))
	return []health.Check{check}
}
