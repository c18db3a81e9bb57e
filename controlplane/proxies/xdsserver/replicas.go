package xdsserver

import (
	"maps"
	"slices"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/xds"
)

// Change is the status of one proxy, as a replica of the control plane sends it to the leader.
type Change struct {
	Status ProxyStatus
	// HasHosts is false if Status.Hosts and Used are omitted because they have not changed.
	HasHosts bool
	// Used are the hosts that the proxy's workload uses.
	Used []mesh.Host
}

// SetFederation replaces Config.Options.Federation, because another replica leads.
func (s *Server) SetFederation(address string) {
	if old := s.federation.Swap(&address); old == nil || *old != address {
		s.moved.Ring()
	}
}

// current returns the record of the newest open stream to any replica, or else that of the last one.
func (p *proxy) current() record {
	newest := p.record
	for _, r := range p.remote {
		if !newest.connected || r.since.After(newest.since) {
			newest = r
		}
	}
	return newest
}

func sameStatus(a, b xds.TypeStatus) bool {
	return a.TypeURL == b.TypeURL && a.Version == b.Version && a.Acked == b.Acked && a.Synced == b.Synced && a.Settled == b.Settled &&
		a.Nack == b.Nack && slices.Equal(a.Refused, b.Refused)
}

// touch notes a change for Changes. It needs mu.
func (s *Server) touch(id mesh.ProxyID, hosts bool) {
	if s.changed != nil {
		s.changed[id] = hosts || s.changed[id]
	}
}

// Changes returns the status of the proxies that changed since the last call, or with all set, of every connected one.
func (s *Server) Changes(all bool) []Change {
	s.mu.Lock()
	defer s.mu.Unlock()
	if all {
		s.changed = map[mesh.ProxyID]bool{}
		for id, p := range s.proxies {
			if p.streams > 0 {
				s.changed[id] = true
			}
		}
	}
	var out []Change
	for id, hosts := range s.changed {
		c := Change{Status: ProxyStatus{ID: id}, HasHosts: hosts}
		if p := s.proxies[id]; p != nil {
			c.Status, c.Used = p.record.status(id), p.used
		}
		if !hosts {
			c.Status.Hosts, c.Used = nil, nil
		}
		out = append(out, c)
	}
	clear(s.changed)
	return out
}

// StopChanges ends the tracking that Changes has started.
func (s *Server) StopChanges() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changed = nil
}

// Import adds the Changes of another replica to Status, Standings and Lacks.
func (s *Server) Import(replica string, changes []Change) {
	s.mu.Lock()
	defer s.mu.Unlock()
	gone := false
	for i := range changes {
		if c := &changes[i]; c.Status.Connected {
			s.importConnected(replica, c)
		} else if c.Status.Unsupported {
			if p := s.proxies[c.Status.ID]; p != nil {
				s.dropRemote(replica, c.Status.ID, p)
			}
			s.noteUnsupported(c.Status.ID, c.Status.Version)
		} else if p := s.proxies[c.Status.ID]; p != nil {
			s.dropRemote(replica, c.Status.ID, p)
			gone = true
		}
	}
	if gone {
		s.prune()
	}
}

// importConnected needs mu.
func (s *Server) importConnected(replica string, c *Change) {
	id, status := c.Status.ID, &c.Status
	p := s.proxies[id]
	if p == nil {
		p = &proxy{}
		s.proxies[id] = p
	}
	old := p.remote[replica]
	next := record{connected: true, since: status.Since, version: status.Version, types: status.Types, onDemand: status.OnDemand, hosts: old.hosts}
	next.rejected = status.Rejected
	if !slices.Equal(p.current().rejected, next.rejected) {
		s.stood.Ring()
	}
	if c.HasHosts {
		next.hosts, p.used, p.replicaSet = status.Hosts, c.Used, s.replicaSet(id)
	}
	if p.remote == nil {
		p.remote = map[string]record{}
	}
	p.remote[replica] = next
	s.recount(id, p)
	s.stand(id, func(m *mesh.Standing) {
		m.Connected, m.Draining = true, m.Draining && old.since.Equal(next.since)
		if refused, known := p.current().refusal(); known {
			m.Refused = refused
		}
	})
}

// dropRemote needs mu.
func (s *Server) dropRemote(replica string, id mesh.ProxyID, p *proxy) {
	last, known := p.remote[replica]
	delete(p.remote, replica)
	if s.recount(id, p); !known || p.streams > 0 || len(p.remote) > 0 {
		return
	}
	p.record = last
	p.record.connected, p.record.since = false, s.cfg.Now()
	s.stand(id, func(m *mesh.Standing) { m.Connected = false })
}

// Drop marks the proxies that were imported from a replica as disconnected from it.
func (s *Server) Drop(replica string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, p := range s.proxies {
		s.dropRemote(replica, id, p)
	}
	s.prune()
}

// Connected counts the connected proxies of each replica. Those of this server are under "".
func (s *Server) Connected() map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	counts := map[string]int{}
	for _, p := range s.proxies {
		if p.streams > 0 {
			counts[""]++
		}
		for replica := range p.remote {
			counts[replica]++
		}
	}
	return counts
}

// Siblings returns the hosts that a new sidecar of each workload starts with.
func (s *Server) Siblings() map[string][]mesh.Host {
	s.mu.Lock()
	users := map[string]map[mesh.Host]int{}
	for _, p := range s.proxies {
		for _, host := range p.used {
			if users[p.replicaSet] == nil {
				users[p.replicaSet] = map[mesh.Host]int{}
			}
			users[p.replicaSet][host]++
		}
	}
	s.mu.Unlock()
	out := make(map[string][]mesh.Host, len(users))
	for workload, of := range users {
		out[workload] = mostUsed(of)
	}
	return out
}

// SetSiblings applies changes of the leader's Siblings. An empty list removes a workload, and replace removes all others.
func (s *Server) SetSiblings(changes map[string][]mesh.Host, replace bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if replace || s.siblings == nil {
		s.siblings = map[string][]mesh.Host{}
	}
	maps.Copy(s.siblings, changes)
	maps.DeleteFunc(s.siblings, func(_ string, hosts []mesh.Host) bool { return len(hosts) == 0 })
}
