package ondemand

import (
	"errors"
	"slices"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"

	"isthmus.dev/isthmus/api/workloadpb"
	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/hostload"
)

// FromReserve returns what the reserve in a state adds to it, for the keys that the control plane has not described. It returns
// nothing until a load has failed. Observe must follow, with these resources in its state.
//
// A key that the reserve lacks gets no answer, because an empty one would let its connections pass through in plaintext.
func (l *Loader) FromReserve(state xds.State) (added xds.State) {
	keys := l.takeStalled(state)
	if len(keys) == 0 {
		return added
	}
	for shard := range state.All(xds.OnDemandType) {
		if !hostload.ReserveReadable(shard.Name) {
			continue
		}
		var m workloadpb.OnDemand
		invalid := shard.Body.UnmarshalTo(&m)
		hosts, err := hostload.FindInReserve(m.Reserve, keys)
		if err := errors.Join(invalid, err); err != nil {
			l.cfg.Log.Warn("ignoring an invalid part of the reserve", "resource", shard.Name, "err", err)
		}
		for _, h := range hosts {
			if _, described := state.Get(xds.OnDemandType, h.Keys[0]); !described {
				l.cfg.Log.Info("loading a host from the reserve, because the control plane does not respond", "host", h.Keys[0])
				added = withHost(added, state, h, keys)
			}
		}
	}
	return added
}

// takeStalled returns all keys that wait for the control plane, if one has waited too long.
func (l *Loader) takeStalled(state xds.State) (keys map[string]bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.stalled {
		return nil
	}
	l.stalled, keys = false, map[string]bool{}
	for e := range l.hosts.pending {
		if _, described := state.Get(xds.OnDemandType, e.key); !described && !e.sought {
			keys[e.key], l.seeking = true, append(l.seeking, e)
		}
	}
	return keys
}

// withHost adds the resources of a host that live lacks, and its description under each of its keys that is wanted.
func withHost(added, live xds.State, h hostload.ReserveHost, wanted map[string]bool) xds.State {
	for _, from := range h.Resources {
		typeURL, names := from.Body.TypeUrl, []string{from.Name}
		if typeURL == xds.OnDemandType {
			names = slices.DeleteFunc(slices.Clone(h.Keys), func(key string) bool { return !wanted[key] })
		}
		for _, name := range names {
			r := xds.Encoded(name, from.Body.MessageName(), from.Body.Value)
			had, exists := xds.Union(live, added).Get(typeURL, name)
			if exists && name == xds.LoadedListener {
				r = withChains(had, r)
			} else if exists {
				continue
			}
			added = added.Apply(typeURL, []xds.Resource{r}, nil)
		}
	}
	return added
}

// withChains adds a headless Service to the listener that takes connections back from the agent. Earlier matchers win.
func withChains(listener, service xds.Resource) xds.Resource {
	to, from := &listenerv3.Listener{}, &listenerv3.Listener{}
	if listener.Body.UnmarshalTo(to) != nil || service.Body.UnmarshalTo(from) != nil {
		return listener
	}
	if list := to.GetFilterChainMatcher().GetMatcherList(); list != nil {
		list.Matchers = append(list.Matchers, from.GetFilterChainMatcher().GetMatcherList().GetMatchers()...)
		AddInspectChains(to, from)
	}
	merged, _ := xds.New(listener.Name, to) // what was decoded can be encoded
	return merged
}

func (s *hostSet) hasReserve() bool {
	for r := range s.state.All(xds.OnDemandType) {
		if hostload.ReserveReadable(r.Name) {
			return true
		}
	}
	return false
}
