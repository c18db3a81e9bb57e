package checks

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// Refusals are the federation documents of members that did not fit the chain held here, by member: what
// `isthmus check` shows until the member holds the same document again.
type Refusals struct {
	mu sync.Mutex // guards by
	by map[mesh.ClusterName]error
}

// Note keeps the latest refusal of a member; true if it is news.
func (r *Refusals) Note(from mesh.ClusterName, err error) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if old := r.by[from]; old != nil && old.Error() == err.Error() {
		return false
	}
	if r.by == nil {
		r.by = map[mesh.ClusterName]error{}
	}
	r.by[from] = err
	return true
}

// settled drops the refusals of members that hold the document held here, and of those that are none any more.
func (r *Refusals) settled(held streams.DocumentVersion, peers []members.Contact) {
	r.mu.Lock()
	defer r.mu.Unlock()
	differ := map[mesh.ClusterName]bool{}
	for _, p := range peers {
		differ[p.Cluster] = p.Document != held && p.Monitored()
	}
	maps.DeleteFunc(r.by, func(c mesh.ClusterName, _ error) bool { return !differ[c] })
}

// check is the document's part of `isthmus check`. Two signed truths are a failure, whatever else is only a warning:
// anybody can send what nobody signed.
func (r *Refusals) check(held streams.DocumentVersion) health.Check {
	r.mu.Lock()
	defer r.mu.Unlock()
	check := health.Check{ID: "document", Status: health.OK, Message: "all reachable members have the same federation document"}
	if held.Seq == 0 {
		check.Message = "none"
	}
	var said []string
	check.Members = slices.Sorted(maps.Keys(r.by))
	for _, from := range check.Members {
		err := r.by[from]
		said = append(said, fmt.Sprintf("cluster %q: %v", from, err))
		switch {
		case errors.As(err, new(*document.Alarm)):
			check.Status, check.Hint = health.Fail, hint.Of(err)
		case check.Status == health.OK:
			check.Status, check.Hint = health.Warn, "verify that cluster's identity; if its data was restored from an old copy, make it leave and join again"
		}
	}
	if len(said) > 0 {
		check.Message = strings.Join(said, "; ")
	}
	return check
}
