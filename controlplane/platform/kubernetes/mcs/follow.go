package mcs

import (
	"context"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/limits"
)

// pollEvery is how often omitted exports and terminating namespaces are read, and the allocation of missing edge ports is retried.
const pollEvery = time.Second

type nameSet = map[mesh.ServiceName]bool

// follow queues the names that each snapshot changes, after it has allocated their edge ports. It returns when ctx ends.
func (c *Controller) follow(ctx context.Context) {
	seen, changed, poll := &world.Snapshot{}, c.State.Watch(ctx), time.NewTicker(pollEvery)
	defer poll.Stop()
	var namespaces immutable.Map[string, types.UID]
	unsettled := nameSet{} // the names that some member is undecided about
	for logged := ""; ; {
		due := nameSet{}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-poll.C:
			c.readOmitted()
			c.portWarning.Store(new(c.Ports.held.Warning()))
			c.portReading.Store(new(c.Ports.held.Reading(limits.EdgePorts)))
		}
		s := c.State.Snapshot()
		c.changes(seen, s, unsettled, due)
		c.byNamespace.meshChanged(seen.Mesh, s.Mesh)
		seen, namespaces = s, c.namespaceChanges(namespaces, s, due)
		ports, err := c.Ports.assign(due, func(name mesh.ServiceName) ([]need, bool) {
			needs, complete := c.edgePortsOf(s, name)
			if unsettled[name] = true; complete {
				delete(unsettled, name)
			}
			return needs, complete
		}, time.Now())
		if err == nil && len(ports) > 0 {
			err = c.State.Send(ctx, mesh.SetEdgePorts{Ports: ports})
		}
		if err != nil && err.Error() != logged && ctx.Err() == nil {
			logged = err.Error()
			c.Log.Warn("cannot store the edge proxy's ports, so new imports wait", "err", err)
		}
		for name := range ports {
			due[name] = true
		}
		for name := range due {
			c.queue.Add(keyOf(name))
		}
	}
}

// known yields every name that has an import, an export or an edge port, some of them twice.
func (c *Controller) known(s *world.Snapshot) iter.Seq[mesh.ServiceName] {
	return slices.Values(slices.Concat(slices.Collect(s.Imports.Keys()), slices.Collect(s.EdgePorts.Keys()), c.imports.names(), c.exports.names()))
}

// changes adds the names whose objects can differ between two snapshots.
func (c *Controller) changes(old, s *world.Snapshot, unsettled, due nameSet) {
	if !sameMembership(old.Identity, s.Identity) || !sameMembership(old.Trust, s.Trust) || !slices.Equal(old.Edges, s.Edges) || old.Mesh != s.Mesh {
		for name := range c.known(s) {
			due[name] = true
		}
	} else if old.Identity != s.Identity || old.Remote.Len() != s.Remote.Len() {
		maps.Copy(due, unsettled) // other members affect the rest only through their imports and gateways
		addReachabilityChanges(old.Identity, s, due)
	}
	for name := range immutable.Diff(old.Imports, s.Imports) {
		due[name] = true
	}
	for host := range immutable.Diff(old.Rules, s.Rules) { // for their boundaries
		if name, clusterSet := mesh.ServiceOf(host); clusterSet && s.Imports.At(name) != nil {
			due[name] = true
		}
	}
	exported := func(name mesh.ServiceName) {
		if c.exports.get(name) != nil {
			due[name] = true
		}
	}
	analyze.ChangedExports(old, s, exported)
	for name := range immutable.Diff(old.Backends, s.Backends) {
		exported(name)
	}
	for name := range immutable.Diff(old.Endpoints, s.Endpoints) {
		if exported(name); c.services.get(name) != nil { // another controller has added endpoints to a derived Service
			due[importOf(c.services.get(name))] = true
		}
	}
	for name := range immutable.Diff(old.Objects, s.Objects) {
		exported(mesh.ServiceName{Namespace: name.Namespace, Name: name.Name})
	}
	for name := range immutable.Diff(old.Findings, s.Findings) {
		exported(mesh.ServiceName{Namespace: name.Namespace, Name: name.Name})
	}
}

// addReachabilityChanges adds the exports of each member that got its first gateway address or lost its last.
func addReachabilityChanges(old *mesh.Trust, s *world.Snapshot, due nameSet) {
	if old == s.Identity {
		return
	}
	for _, m := range s.Identity.Members {
		was, ok := old.Member(m.Name)
		if c := s.Remote.At(m.Name); ok && c != nil && (len(was.Gateways) == 0) != (len(m.Gateways) == 0) {
			for name := range c.Services {
				due[name] = true
			}
		}
	}
}

// sameMembership reports whether this cluster has the same name and grants in two versions of the federation.
func sameMembership(a, b *mesh.Trust) bool {
	if a == nil || b == nil || a == b {
		return a == b
	}
	x, inA := a.Member(a.Self)
	y, inB := b.Member(b.Self)
	return a.Self == b.Self && inA == inB && (!inA || slices.Equal(x.Namespaces, y.Namespaces))
}

// edgePortsOf returns the ports of an import that need an edge port. complete is false if it may turn out to have more.
func (c *Controller) edgePortsOf(s *world.Snapshot, name mesh.ServiceName) (ports []need, complete bool) {
	if !c.hasNamespace(name.Namespace) {
		return nil, true
	}
	complete = s.Identity != nil && len(s.Identity.Unconfirmed) == 0 &&
		!slices.ContainsFunc(s.Identity.Members, func(m mesh.Member) bool { return memberUndecided(s, name, &m) })
	if i := s.Imports.At(name); i != nil {
		for _, number := range remotePorts(i) {
			ports = append(ports, need{number: number, parties: exportersOf(i, number)})
		}
	}
	return ports, complete
}

func (c *Controller) hasNamespace(name string) bool { return c.Namespaces().At(name) != nil }

// namespaceChanges adds the names in the namespaces that were created or deleted since old, and returns the current ones.
func (c *Controller) namespaceChanges(old immutable.Map[string, types.UID], s *world.Snapshot, due nameSet) immutable.Map[string, types.UID] {
	now := c.Namespaces()
	if now.Same(old) {
		return now
	}
	for name := range c.known(s) {
		if old.At(name.Namespace) != now.At(name.Namespace) {
			due[name] = true
		}
	}
	return now
}

// undecided reports whether a member may export a name although the snapshot's import does not list it: the member awaits
// confirmation, its catalogue has not arrived, or its export is not merged yet.
func undecided(s *world.Snapshot, name mesh.ServiceName, cluster mesh.ClusterName) bool {
	member, ok := s.Identity.Member(cluster)
	return ok && memberUndecided(s, name, member) || slices.Contains(s.Identity.Unconfirmed, cluster)
}

func memberUndecided(s *world.Snapshot, name mesh.ServiceName, member *mesh.Member) bool {
	cluster := member.Name
	if !member.Grants(name.Namespace) {
		return false
	}
	catalogue, i := s.Remote.At(cluster), s.Imports.At(name)
	if cluster == s.Identity.Self {
		own := s.Services.At(name)
		return i == nil && own != nil && own.Export != nil
	}
	if catalogue == nil {
		return true
	}
	offered := catalogue.Services[name]
	return offered != nil && member.Offers(offered, s.Identity.Self) && (i == nil || i.Exporter(cluster) == nil)
}

// readOmitted queues the exports that the catalogue has begun or ceased to omit.
func (c *Controller) readOmitted() {
	now := map[string]string{}
	for _, f := range c.Omitted() {
		if f.Level == mesh.LevelError {
			now[f.Object] = describe(f)
		}
	}
	before := *c.omitted.Swap(&now)
	for _, object := range slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(now)) {
		if namespace, name, _ := strings.Cut(strings.TrimPrefix(object, "Service "), "/"); before[object] != now[object] {
			c.queue.Add(keyOf(mesh.ServiceName{Namespace: namespace, Name: name}))
		}
	}
}
