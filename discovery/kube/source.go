package kube

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime/schema"
	backoff "k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/tools/cache"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/rule"
)

// SourceConfig says where updates go to.
type SourceConfig struct {
	Logger *slog.Logger
	// Send delivers updates to the owner of the state; a batch is one step.
	Send func(context.Context, ...mesh.Update) error
	// Stored reads a file that a leader's [Source.Persist] wrote, and returns nil for a missing one. If it is nil, the source knows
	// only the valid versions that it has seen itself.
	Stored func(ctx context.Context, file string) ([]byte, error)
	// ClusterDomain is the DNS domain of the cluster's Services.
	ClusterDomain mesh.ClusterDomain
	// IPStack selects the addresses of pods and Services.
	IPStack ipstack.Stack
	// Observe, if set, sees each version of a configuration object or a namespace before its updates are sent, and nil after its
	// deletion. Calls are concurrent. It must not block, or change or retain the object.
	Observe func(mesh.ObjectName, *unstructured.Unstructured)
}

// Source watches an API server and tells the owner of the state: services, their endpoints, pods, and whatever is configured. It keeps
// what it needs to tell changes from what it said before, and the last valid version of each configuration object.
type Source struct {
	client *Client
	config SourceConfig
	failed chan error // of capacity 1: the owner takes no more

	valid  *lastValid
	kinds  kindWatches
	synced atomic.Bool // the initial state is complete

	mu sync.Mutex // held over what is known of pods, nodes and WorkloadEntries, and over telling it, so that the newest is told last
	// zones are those of nodes, pods what was told of each.
	zones   map[string]string
	pods    map[mesh.WorkloadName]*mesh.Workload
	entries map[mesh.WorkloadName]entry
	shared  shared

	// endpoints are those of each service by slice, services whose slice each is. The feed of slices owns all three.
	sliced    shared
	endpoints map[mesh.ServiceName]map[string][]mesh.Listed
	services  map[cache.ObjectName]mesh.ServiceName
}

// NewSource makes a source; Run must be called once.
func (c *Client) NewSource(config SourceConfig) *Source {
	return &Source{
		client: c, config: config, failed: make(chan error, 1), zones: map[string]string{}, pods: map[mesh.WorkloadName]*mesh.Workload{},
		endpoints: map[mesh.ServiceName]map[string][]mesh.Listed{}, services: map[cache.ObjectName]mesh.ServiceName{},
		entries: map[mesh.WorkloadName]entry{}, valid: newLastValid(config.Stored, config.Logger),
	}
}

// Run follows everything until ctx ends (its error is then nil) or the owner takes no more. When the server cannot be asked it is asked
// again; what is known stays in use. Run writes nothing, so every replica may call it.
func (s *Source) Run(ctx context.Context) error {
	if err := s.valid.load(ctx); ctx.Err() != nil {
		return nil
	} else if err != nil {
		return err
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { s.valid.follow(ctx, s.resendInvalid); return nil })
	group.Go(func() error {
		select {
		case err := <-s.failed:
			return err
		case <-ctx.Done():
			return nil
		}
	})
	group.Go(func() error { return s.follow(ctx, group) })
	return group.Wait()
}

// Persist stores the last valid version of each object in the directory dir, until ctx ends. Only the leader calls it, in addition to Run.
func (s *Source) Persist(ctx context.Context, keeper Keeper, dir string) error {
	if err := s.lead(ctx, keeper, dir); err != nil || ctx.Err() != nil {
		return err
	}
	s.valid.run(ctx, keeper, dir)
	return nil
}

// lead compares the versions that Run has loaded or seen with the stored ones.
func (s *Source) lead(ctx context.Context, keeper Keeper, dir string) error {
	files, err := keeper.Files(dir)
	if err != nil {
		return fmt.Errorf("read the last valid versions of objects: %w", err)
	}
	select {
	case <-s.valid.loaded:
	case <-ctx.Done():
		return nil
	}
	replaces, err := s.valid.lead(files)
	if replaces {
		s.resendInvalid()
	}
	return err
}

// resendInvalid sends the invalid objects again, after their last valid versions have changed.
func (s *Source) resendInvalid() {
	for _, w := range s.kinds.list() {
		if w.feed.invalid != nil {
			_ = w.feed.told(w.feed.invalid) // Run returns the error
		}
	}
}

// follow starts a reflector for each resource, nodes first: pods are in their zones.
func (s *Source) follow(ctx context.Context, group *errgroup.Group) error {
	start := func(f *feed) *feed {
		s.connect(ctx, f)
		group.Go(func() error { f.reflector(s.client).RunWithContext(ctx); return nil })
		return f
	}
	if err := s.config.Send(ctx, settings(nil, s.compiler())); err != nil {
		return s.ended(ctx, err)
	}
	nodes := start(s.nodeFeed())
	if !await(ctx, nodes) {
		return nil
	}
	if !await(ctx, start(s.podFeed()), start(s.sliceFeed())) {
		return nil
	}
	return s.followKinds(ctx, group)
}

// connect prepares a feed to send its updates until ctx ends.
func (s *Source) connect(ctx context.Context, f *feed) *feed {
	f.source, f.ctx, f.listed, f.known = s, ctx, make(chan struct{}), map[cache.ObjectName]struct{}{}
	return f
}

func watchAll(api cache.Getter, resource string) cache.ListerWatcher {
	return cache.NewListWatchFromClient(api, resource, metav1.NamespaceAll, fields.Everything())
}

func (s *Source) nodeFeed() *feed {
	return &feed{from: watchAll(s.client.server.Core(), "nodes"), kind: &corev1.Node{}, set: s.setNode, drop: s.dropNode, lock: &s.mu}
}

func (s *Source) sliceFeed() *feed {
	return &feed{from: watchAll(s.client.server.API(discoveryv1.SchemeGroupVersion), "endpointslices"), kind: &discoveryv1.EndpointSlice{}, set: s.setSlice, drop: s.dropSlice}
}

// await waits until all have told what there was; false: ctx has ended.
func await(ctx context.Context, all ...*feed) bool {
	for _, f := range all {
		select {
		case <-f.listed:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

func (s *Source) ended(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("publish Kubernetes objects: %w", err)
}

func (s *Source) compiler() *config.Compiler {
	return &config.Compiler{ClusterDomain: s.config.ClusterDomain, IPStack: s.config.IPStack}
}

// configuration is the feed of one kind of what people configure.
func (s *Source) configuration(r schema.GroupVersionResource) *feed {
	compiler := s.compiler()
	kind := ""
	versions := map[cache.ObjectName]string{} // that were sent: a relist costs the owner of the state only what changed
	invalid := map[cache.ObjectName]*unstructured.Unstructured{}
	return &feed{
		from: s.client.objects(r), kind: &unstructured.Unstructured{}, name: r.GroupResource().String(), lock: new(sync.Mutex),
		set: func(object any) []mesh.Update {
			u := object.(*unstructured.Unstructured)
			name, version := cache.MetaObjectToName(u), string(u.GetUID())+"/"+u.GetResourceVersion()
			if versions[name] == version && u.GetResourceVersion() != "" {
				return nil
			}
			kind, versions[name] = kindOf(u), version
			update := withRevision(s.inForce(compiler, u), u)
			if delete(invalid, name); config.HasError(update.Findings) {
				invalid[name] = u
			}
			return []mesh.Update{update}
		},
		invalid: func() (updates []mesh.Update) {
			for _, u := range invalid {
				updates = append(updates, withRevision(s.inForce(compiler, u), u))
			}
			return updates
		},
		drop: func(name cache.ObjectName) []mesh.Update {
			gone := mesh.ObjectName{Kind: kind, Namespace: name.Namespace, Name: name.Name}
			delete(versions, name)
			delete(invalid, name)
			s.valid.drop(gone)
			if isSettings(gone) {
				return []mesh.Update{settings(nil, s.compiler())}
			}
			return []mesh.Update{mesh.SetObject{Name: gone}}
		},
	}
}

// kindOf is what an object's kind is called here: with its group where one of another API has the name, as Istio's Gateway has.
func kindOf(u *unstructured.Unstructured) string {
	is := u.GroupVersionKind().GroupKind()
	if k, known := usedKinds[is.Kind]; known && k.Group != is.Group {
		return is.String()
	}
	return is.Kind
}

// compiled is what an object means here.
func compiled(by *config.Compiler, u *unstructured.Unstructured) mesh.SetObject {
	name := mesh.ObjectName{Kind: kindOf(u), Namespace: u.GetNamespace(), Name: u.GetName()}
	if name.Kind == config.KindService {
		return compiledService(by, u)
	}
	value, findings := compile(by, u)
	if export, ok := value.(*mesh.Export); ok {
		export.Created = u.GetCreationTimestamp().Unix()
	}
	if said, _ := value.(*rule.Object); isSettings(name) {
		value = settings(said, by).Value
	}
	return mesh.SetObject{Name: name, Value: value, Findings: findings}
}

func compile(by *config.Compiler, u *unstructured.Unstructured) (any, []mesh.Finding) {
	text, err := meant(u)
	if err != nil {
		return nil, nil
	}
	return by.Compile(config.Object{Kind: kindOf(u), Namespace: u.GetNamespace(), Name: u.GetName(), JSON: text, Created: u.GetCreationTimestamp().Unix()})
}

func isSettings(name mesh.ObjectName) bool {
	return name == mesh.ObjectName{Kind: config.KindMeshSettings, Namespace: mesh.SystemNamespace, Name: config.MeshSettingsName}
}

// settings are what counts for the whole mesh, which in Kubernetes is open and spreads requests over zones; nil where nothing is said.
func settings(said *rule.Object, by *config.Compiler) mesh.SetObject {
	name := mesh.ObjectName{Kind: config.KindMeshSettings, Namespace: mesh.SystemNamespace, Name: config.MeshSettingsName}
	if said == nil || said.Mesh == nil {
		said = &rule.Object{Name: name, Mesh: &rule.Mesh{}}
	}
	said.Mesh.Open, said.Mesh.Localities.SpreadZones, said.Mesh.ClusterDomain = true, true, by.ClusterDomain
	said.Mesh.IPStack = by.IPStack
	return mesh.SetObject{Name: name, Value: said}
}

// feed tells the owner of the state what a reflector sees of one resource. It implements cache.ReflectorStore.
type feed struct {
	source *Source
	from   cache.ListerWatcher
	kind   any    // an object of it
	name   string // what people call the resource, where the kind does not say it
	// reduce, if set, gives the form in which a streamed list is collected.
	reduce cache.TransformFunc
	// set gives the updates for an object that is there, drop for one that is gone.
	set  func(object any) []mesh.Update
	drop func(cache.ObjectName) []mesh.Update
	// invalid, if set, gives the updates for the objects that have errors.
	invalid func() []mesh.Update
	// lock, if set, is held while updates are made and sent. Only feeds that share state have the same one.
	lock *sync.Mutex
	// replaced, if set, is called after each complete list.
	replaced func()

	ctx    context.Context
	listed chan struct{} // closed when the first list was told
	known  map[cache.ObjectName]struct{}
}

func (f *feed) reflector(c *Client) *cache.Reflector {
	// By its own a reflector pauses up to a minute, and endpoints would be as old when the API server is back.
	again := &backoff.Backoff{Duration: 500 * time.Millisecond, Factor: 2, Steps: 4, Cap: 4 * time.Second, Jitter: 1}
	return cache.NewReflectorWithOptions(f.from, f.kind, f, cache.ReflectorOptions{TypeDescription: f.name, Backoff: again})
}

// errEnded is returned to the reflector when the owner of the state has ended.
var errEnded = errors.New("the watch was stopped")

func (f *feed) tell(updates []mesh.Update) error {
	if len(updates) == 0 {
		return nil
	}
	if err := f.source.config.Send(f.ctx, updates...); err != nil {
		if failure := f.source.ended(f.ctx, err); failure != nil {
			select {
			case f.source.failed <- failure:
			default:
			}
		}
		return errEnded
	}
	return nil
}

// Add implements cache.ReflectorStore.
func (f *feed) Add(object any) error {
	name, err := cache.ObjectToName(object)
	if err != nil {
		return err
	}
	f.known[name] = struct{}{}
	return f.told(func() []mesh.Update { return f.set(object) })
}

// Update implements cache.ReflectorStore.
func (f *feed) Update(object any) error { return f.Add(object) }

// Delete implements cache.ReflectorStore.
func (f *feed) Delete(object any) error {
	name, err := cache.ObjectToName(object)
	if err != nil {
		return err
	}
	delete(f.known, name)
	return f.told(func() []mesh.Update { return f.drop(name) })
}

// Replace implements cache.ReflectorStore: what is there now, in one step.
func (f *feed) Replace(all []any, _ string) error {
	now := make(map[cache.ObjectName]struct{}, len(all))
	err := f.told(func() []mesh.Update {
		var updates []mesh.Update
		for _, object := range all {
			if name, err := cache.ObjectToName(object); err == nil {
				now[name] = struct{}{}
			}
			updates = append(updates, f.set(object)...)
		}
		for name := range f.known {
			if _, there := now[name]; !there {
				updates = append(updates, f.drop(name)...)
			}
		}
		return updates
	})
	if f.known = now; err != nil {
		return err
	}
	if f.replaced != nil {
		f.replaced()
	}
	select {
	case <-f.listed:
	default:
		close(f.listed)
	}
	return nil
}

// Transformer implements cache.TransformingStore.
func (f *feed) Transformer() cache.TransformFunc { return f.reduce }

// Resync implements cache.ReflectorStore.
func (f *feed) Resync() error { return nil }

// told makes updates and tells them, one feed at a time where they share what they are made from.
func (f *feed) told(updates func() []mesh.Update) error {
	if f.lock != nil {
		f.lock.Lock()
		defer f.lock.Unlock()
	}
	return f.tell(updates())
}

func (s *Source) setNode(object any) []mesh.Update {
	n := object.(*corev1.Node)
	return s.zone(n.Name, n.Labels[corev1.LabelTopologyZone])
}

func (s *Source) dropNode(name cache.ObjectName) []mesh.Update { return s.zone(name.Name, "") }

// zone moves the pods of a node whose zone is another.
func (s *Source) zone(node, zone string) []mesh.Update {
	if s.zones[node] == zone {
		return nil
	}
	s.zones[node] = zone
	if zone == "" {
		delete(s.zones, node)
	}
	var updates []mesh.Update
	for name, p := range s.pods {
		if p.Node == node {
			moved := *p
			moved.Zone = zone
			s.pods[name] = &moved
			updates = append(updates, mesh.SetWorkload{Workload: &moved})
		}
	}
	return updates
}

func (s *Source) setPod(object any) []mesh.Update {
	p := s.reducePod(object)
	name, w := mesh.WorkloadName{Namespace: p.Namespace, Name: p.Name}, p.workload
	if w == nil {
		return s.dropPod(cache.ObjectName(name))
	}
	w.Zone = s.zones[w.Node]
	s.shared.workload(w)
	updates := []mesh.Update{mesh.SetWorkload{Workload: w}, mesh.SetHealth{Name: name, Ready: w.Ready, Failed: w.Failed}}
	if old := s.pods[name]; w.Ingress || old != nil && old.Ingress {
		updates = append(updates, mesh.SetObject{Name: podObject(p.Namespace, p.Name), Findings: p.findings})
	}
	s.pods[name] = w
	return append(updates, s.entryUpdates(name)...)
}

func (s *Source) dropPod(name cache.ObjectName) []mesh.Update {
	gone := mesh.WorkloadName(name)
	old, there := s.pods[gone]
	if !there {
		return nil
	}
	delete(s.pods, gone)
	updates := []mesh.Update{mesh.DeleteWorkload{Name: gone}}
	if old.Ingress {
		updates = append(updates, mesh.SetObject{Name: podObject(gone.Namespace, gone.Name)})
	}
	return append(updates, s.entryUpdates(gone)...)
}

func (s *Source) setSlice(object any) []mesh.Update {
	e := object.(*discoveryv1.EndpointSlice)
	name, service := cache.ObjectName{Namespace: e.Namespace, Name: e.Name}, serviceOf(e, s.config.IPStack)
	var updates []mesh.Update
	if s.services[name] != service {
		updates = s.dropSlice(name)
	}
	if service.Name == "" {
		return updates
	}
	if s.endpoints[service] == nil {
		s.endpoints[service] = map[string][]mesh.Listed{}
	}
	s.endpoints[service][e.Name], s.services[name] = s.sliced.endpoints(endpointsOf(e)), service
	return append(updates, mesh.SetEndpoints{Service: service, Endpoints: merged(s.endpoints[service], s.config.IPStack)})
}

func (s *Source) dropSlice(name cache.ObjectName) []mesh.Update {
	service, there := s.services[name]
	if !there {
		return nil
	}
	delete(s.services, name)
	if delete(s.endpoints[service], name.Name); len(s.endpoints[service]) == 0 {
		delete(s.endpoints, service)
	}
	return []mesh.Update{mesh.SetEndpoints{Service: service, Endpoints: merged(s.endpoints[service], s.config.IPStack)}}
}
