package scenario

import (
	"maps"
	"slices"

	"isthmus.dev/isthmus/test/kit/loadgen"
)

// State is the mesh between two events. After returns a new one, so a State never changes.
type State struct {
	*Scenario
	// Pods are those that exist now. Rules have one entry for each cluster that has the object.
	Pods  []Pod
	Rules []Rule
	// Faults maps each broken target to the action that broke it.
	Faults           map[Target]Action
	Evicted, Drained map[string]bool
	// Stale holds the targets whose failure or recovery may not have reached every proxy, because of a ControlFault.
	Stale map[Target]bool
	// Rotating is set while a rotation may be under way: until the mesh has settled without a fault.
	Rotating bool
	// Unsure is set while a ControlFault lasts that may have kept a change from some proxies.
	Unsure bool
	// spreading is set if an event since the mesh last settled takes effect only after its command has returned.
	spreading bool
	Authority string
	// Formers are the clusters that have been the authority. Evicting one may force a rotation, which closes all sessions.
	Formers []string
	// Missed holds the moves that a cluster may not know of, because its control plane was down.
	Missed map[MissedMove]bool
}

// MissedMove is a move of the cluster Of that the cluster By has missed.
type MissedMove struct{ By, Of string }

// Start returns the state before the first event.
func (s *Scenario) Start() State {
	state := State{
		Scenario: s, Pods: s.Pods, Authority: East, Missed: map[MissedMove]bool{},
		Faults: map[Target]Action{}, Evicted: map[string]bool{}, Drained: map[string]bool{}, Stale: map[Target]bool{},
	}
	for _, r := range s.Rules {
		state = state.After(Event{Do: Apply, Rule: &r})
	}
	return state
}

// Pod returns the pod with the name, or the zero value.
func (s State) Pod(name string) Pod { return find(s.Pods, func(p Pod) bool { return p.Name == name }) }

// Members returns the clusters that have not been evicted.
func (s State) Members() []string {
	return Filter(s.ClusterNames(), func(c string) bool { return !s.Evicted[c] })
}

// ClustersOf returns where a rule is applied or deleted.
func (s State) ClustersOf(r Rule) []string {
	return Filter(s.Members(), func(c string) bool {
		if (r.Kind == ServiceExport || r.Kind == GlobalService) && !slices.Contains(s.Service(r.Service).Clusters, c) {
			return false
		}
		return r.Cluster == "" || r.Cluster == c
	})
}

// Stored returns the version of a rule that a cluster has.
func (s State) Stored(cluster string, r Rule) (Rule, bool) {
	stored := find(s.Rules, func(o Rule) bool { return o.Cluster == cluster && o.Kind == r.Kind && o.Key() == r.Key() })
	return stored, stored.Kind != ""
}

// Mesh returns a cluster's MeshSettings.
func (s State) Mesh(cluster string) Mesh {
	r, _ := s.Stored(cluster, Rule{Kind: MeshSettings, Namespace: System})
	return r.Mesh
}

// Connected reports whether a cluster's control plane runs, and can reach the others.
func (s State) Connected(cluster string) bool {
	return s.Up(Target(cluster), Of(cluster, ControlPlane), Of(cluster, Gateway))
}

// before returns the state in which an event starts.
func (s State) before(e Event) State {
	if !e.Early {
		s.Rotating, s.spreading = s.Rotating && len(s.Faults) > 0, false
	}
	return s
}

// Up reports whether none of the targets has a fault.
func (s State) Up(targets ...Target) bool {
	return !slices.ContainsFunc(targets, func(t Target) bool { return s.Faults[t] != "" })
}

func (s State) anyFault(match func(part string, a Action) bool) bool {
	for t, a := range s.Faults {
		if _, _, part := t.Split(); match(part, a) {
			return true
		}
	}
	return false
}

// ControlFault reports whether a control plane, a gateway or a link is down, so that news may not travel.
func (s State) ControlFault() bool {
	return s.anyFault(func(part string, _ Action) bool { return part == "" || part == ControlPlane || part == Gateway })
}

// Stalled reports whether clients have stopped reading.
func (s State) Stalled() bool { return s.anyFault(func(_ string, a Action) bool { return a == Stall }) }

// Allows reports whether an event is possible now, with an effect that the manual defines.
func (s State) Allows(e Event) bool {
	s = s.before(e)
	owner, pod, part := e.Target.Split()
	member := slices.Contains(s.Members(), owner)
	exists := member && (pod == "" || s.Pod(pod).Cluster == owner)
	// A proxy becomes ready only when it has reached its control plane.
	canStart := part == "" || part == App || part == ControlPlane || s.Up(Of(owner, ControlPlane))
	switch e.Do {
	case Apply, Delete:
		return e.Rule != nil && s.allowsRule(e.Do, *e.Rule)
	case Add:
		return e.Pod != nil && !s.ControlFault() && s.Pod(e.Pod.Name).Name == "" && !s.Evicted[e.Pod.Cluster] &&
			slices.Contains(s.Service(e.Pod.Service).Clusters, e.Pod.Cluster)
	case Remove:
		return e.Pod != nil && !s.ControlFault() && !s.Stalled() && s.Pod(e.Pod.Name) == *e.Pod && !s.Evicted[e.Pod.Cluster] &&
			s.Up(e.Pod.Part(App), e.Pod.Part(Sidecar))
	case Kill, Hang, Cut:
		return exists && s.Up(e.Target) && (part == "") == (e.Do == Cut)
	case Restart:
		return exists && part != "" && s.Up(e.Target) && canStart && (!s.Stalled() || part == ControlPlane)
	case Stall:
		f := s.Flow(owner)
		return part == Readers && f.Kind == loadgen.CallGet && !f.Doomed() && !s.Stalled()
	case Restore:
		return !s.Up(e.Target) && canStart
	case Rotate:
		// Another member must hold the recovery file.
		return !s.Rotating && len(s.Members()) > 1 && !s.ControlFault()
	case Rejoin, Rebuild, Transfer, Evict:
		return member && part == "" && owner != s.Authority && s.allowsMembership(e.Do, owner)
	case Try:
		return slices.Contains(Neutrals(), e.Change) && !e.Early && len(s.Faults) == 0
	case Move:
		// Two clusters that have each missed the other's move need a third one, or an operator.
		behind := slices.ContainsFunc(s.Members(), func(c string) bool { return s.Missed[MissedMove{owner, c}] })
		return member && part == "" && len(s.Members()) > 1 && s.Up(Of(owner, ControlPlane)) && !behind &&
			!s.anyFault(func(part string, _ Action) bool { return part != App && part != ControlPlane })
	case Drain, Undrain:
		return member && part == "" && s.Clusters > 1 && !s.ControlFault() && !s.Stalled() && s.Drained[owner] == (e.Do == Undrain)
	}
	return false
}

func (s State) allowsMembership(do Action, cluster string) bool {
	if s.Stalled() || !s.Connected(s.Authority) || len(s.Missed) > 0 || do == Transfer && s.Rotating {
		return false
	}
	for t := range s.Faults {
		switch owner, _, part := t.Split(); {
		case part == App:
		case do == Evict && t != Target(cluster): // it waits for all other members and their proxies
			return false
		case do == Rebuild && owner == cluster: // it restarts the cluster's proxies
			return false
		}
	}
	return do == Evict || s.Connected(cluster)
}

// spreads reports whether an event's effect may still be on its way when its command has returned.
func (e Event) spreads() bool {
	if e.Rule != nil {
		loads := e.Rule.Kind == ServiceEntry || e.Rule.Kind == SidecarScope || e.Rule.Kind == MeshSettings // hosts, at their next use
		return loads || travels(e.Do, *e.Rule)
	}
	return !e.Breaks() && !slices.Contains([]Action{Stall, Rotate, Transfer}, e.Do)
}

// travels reports whether importers must hear of a change, because no rule of their own replaces the exported one.
func travels(do Action, r Rule) bool {
	return r.Exported() && (do == Delete || r.Cluster != "" || r.Kind == ServiceExport)
}

func (s State) allowsRule(do Action, r Rule) bool {
	// A hung proxy keeps its old rules for any length of time.
	if s.anyFault(func(part string, a Action) bool { return a == Hang && part != App && part != ControlPlane }) {
		return false
	}
	// So do importers that cannot reach the exporter.
	if travels(do, r) && s.ControlFault() {
		return false
	}
	clusters := s.ClustersOf(r)
	for _, c := range clusters {
		if _, stored := s.Stored(c, r); !s.Up(Of(c, ControlPlane)) || do == Delete && !stored {
			return false
		}
	}
	return len(clusters) > 0 && (r.Service == "" || s.Service(r.Service).Name != "")
}

// After returns the state that an event leads to.
func (s State) After(e Event) State {
	s = s.before(e)
	s.Faults, s.Stale = maps.Clone(s.Faults), maps.Clone(s.Stale)
	s.Evicted, s.Drained, s.Missed = maps.Clone(s.Evicted), maps.Clone(s.Drained), maps.Clone(s.Missed)
	owner, _, part := e.Target.Split()
	switch e.Do {
	case Apply, Delete:
		for _, c := range s.ClustersOf(*e.Rule) {
			r := *e.Rule
			r.Cluster = c
			s.Rules = Filter(s.Rules, func(o Rule) bool { return o.Cluster != c || o.Key() != r.Key() })
			if e.Do == Apply {
				s.Rules = append(s.Rules, r)
			}
		}
	case Add:
		s.Pods = append(slices.Clone(s.Pods), *e.Pod)
	case Remove:
		s.Pods = Filter(s.Pods, func(p Pod) bool { return p != *e.Pod })
	case Kill, Hang, Cut, Stall:
		s.Faults[e.Target] = e.Do
	case Restart:
		s.Stale[e.Target] = true
	case Restore:
		// Restoring a link also restores the cluster's proxies and control plane.
		maps.DeleteFunc(s.Faults, func(t Target, _ Action) bool {
			cluster, _, p := t.Split()
			return t == e.Target || part == "" && cluster == owner && p != App
		})
	case Rotate:
		s.Rotating = true
	case Evict:
		s.Evicted[owner] = true
	case Drain, Undrain:
		s.Drained[owner] = e.Do == Drain
	case Move:
		for _, c := range s.Members() {
			if !s.Up(Of(c, ControlPlane)) {
				s.Missed[MissedMove{c, owner}] = true
			}
		}
	case Rebuild:
		s.Drained[owner], s.Rotating = false, true
	case Transfer:
		s.Formers, s.Authority = append(slices.Clone(s.Formers), s.Authority), owner
	}
	for t := range s.Faults {
		s.Stale[t] = true
	}
	if !s.ControlFault() {
		clear(s.Stale)
		clear(s.Missed)
	}
	interrupts := e.Breaks() && s.spreading && (part == "" || part == ControlPlane || part == Gateway)
	s.Unsure = s.ControlFault() && (s.Unsure || interrupts || e.Do == Rejoin || e.Do == Rebuild)
	s.spreading = s.spreading || e.spreads()
	return s
}

// During returns the state while an event is under way. For a harmless event, that is the state after it.
func (s State) During(e Event) State {
	owner, _, _ := e.Target.Split()
	switch {
	case e.Do == Restart:
		return s.After(Event{Do: Kill, Target: e.Target})
	case e.Do == Rejoin:
		return s.After(Event{Do: Cut, Target: Target(owner)})
	case e.Do == Move:
		return s.After(e).After(Event{Do: Kill, Target: Of(owner, Gateway)})
	case e.Do == Rebuild:
		s = s.After(Event{Do: Cut, Target: Target(owner)}).After(Event{Do: Kill, Target: Of(owner, Ingress)})
		for _, p := range Filter(s.Pods, func(p Pod) bool { return p.Cluster == owner }) {
			s = s.After(Event{Do: Kill, Target: p.Part(Sidecar)})
		}
		return s
	case e.Do == Add && e.Pod.NoProbe: // it is ready before its application listens
		return s.After(e).After(Event{Do: Kill, Target: e.Pod.Part(App)})
	case e.Rule != nil && e.Rule.Kind == ServiceExport: // it closes the connections to the exporter's pods
		for _, p := range s.Pods {
			if p.Service == e.Rule.Service && slices.Contains(s.ClustersOf(*e.Rule), p.Cluster) {
				s = s.After(Event{Do: Kill, Target: p.Part(Sidecar)})
			}
		}
		return s
	}
	return s.After(e)
}

// Repairs returns the events that end all faults.
func (s State) Repairs() []Event {
	var events []Event
	for len(s.Faults) > 0 {
		for _, t := range slices.Sorted(maps.Keys(s.Faults)) {
			if e := (Event{Do: Restore, Target: t}); s.Allows(e) {
				events, s = append(events, e), s.After(e)
			}
		}
	}
	return events
}
