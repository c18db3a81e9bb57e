// Package feature lists what a proxy can do, as it announces when it connects.
//
// A process's list never changes. A control plane ignores names that it does not know. See docs/design/xds.md#proxy-features.
//
// Release 0.8.0 adds some access logs, filters and routes in a second step, in its control plane or its agent. Three things keep it
// from omitting or repeating that step beside this release:
//
//   - An agent announces the three names for which a control plane of 0.8.0 writes the same listeners as this one.
//   - The versions of listeners and routes end in +final, so an agent of 0.8.0 leaves them unchanged, also in its cache. Agents omit
//     the suffix when they report versions.
//   - The reserve has another name and format. An agent and a control plane of different releases go without one.
//
// The agent serves a cache of 0.7.0 or earlier without those additions, until the control plane replaces it.
package feature

import (
	"slices"
	"strings"

	"isthmus.dev/isthmus/xds/hostload"
)

// Set is a set of features.
type Set uint32

// The features, in the order of names.
const (
	// ShortNames, ByHost, Headless and Reserve request the OnDemand resources of their names.
	ShortNames Set = 1 << iota
	ByHost
	Headless
	Reserve
	// IPv6 is announced by a sidecar whose pod redirects that family too.
	IPv6
)

// names are sent in the xDS node's client_features. A name never changes its meaning.
var names = []string{hostload.ShortNamesKey, hostload.Resource, hostload.HeadlessKey, hostload.ReserveKey, "isthmus.ipv6"}

// FinalForm is announced by every proxy of 0.8.0, and by no older one.
const FinalForm = "isthmus.final_form" // until: 10, because 0.8.0 sends no release

// forms make a control plane of 0.8.0 write the listeners that this release does.
var forms = []string{"isthmus.outbound_keepalive", "isthmus.renewed_external", FinalForm} // until: 10, for control planes of 0.8.0

// Parse returns the known features in a list of names.
func Parse(list []string) (s Set) {
	for i, name := range names {
		if slices.Contains(list, name) {
			s |= 1 << i
		}
	}
	return s
}

// Has reports whether s has all features of other.
func (s Set) Has(other Set) bool { return s&other == other }

// Names returns what a proxy with these features announces. It is the inverse of [Parse].
func (s Set) Names() (list []string) {
	for i, name := range names {
		if s.Has(1 << i) {
			list = append(list, name)
		}
	}
	return append(list, forms...)
}

// Keys returns the OnDemand resources that s requests.
func (s Set) Keys() []string {
	return slices.DeleteFunc(s.Names(), func(name string) bool { return !strings.HasPrefix(name, "/") })
}
