package proxies

import (
	"cmp"
	"crypto/sha256"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/controlplane/translate"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/identity"
	"isthmus.dev/isthmus/trust/rotation"
)

// maxAnchors bounds how many anchors are remembered. A member that joins or leaves makes new ones; of a proxy whose Envoy
// has older ones nobody knows by which roots it verifies, until it takes newer ones.
const maxAnchors = 64

// uptake decides how far proxies are with the roots that they are to verify by and the certificate that they are to show.
// It is pure: times are given. A proxy that holds a certificate is
//
//	away      its agent has not been connected for longer than agents need to come back; who has just gone, or has not come
//	          back yet after a start, is waited for like any other
//	behind    its Envoy has not acknowledged the roots, refuses what it got, or shows a certificate of another epoch
//	draining  it has reached the goal; handshakes that began before may not have ended
//	drained   nor can there be any of those
//
// What was known before a start counts for nothing.
type uptake struct {
	reconnect time.Duration // that agents need to come back

	goal    goal
	anchors []made // that proxies were given, the latest last
	stays   map[mesh.ProxyID]stay
	looks   uint64
	due     time.Time // when time alone may change what look finds; zero: never
}

// goal is what every Envoy is to have.
type goal struct {
	roots rootSet
	basis identity.Basis
}

// rootSet are roots in an order of their own.
type rootSet string

func setOf(roots []mesh.RootID) rootSet {
	var out strings.Builder
	for _, r := range slices.SortedFunc(slices.Values(roots), func(a, b mesh.RootID) int { return slices.Compare(a[:], b[:]) }) {
		out.Write(r[:])
	}
	return rootSet(out.String())
}

// made are anchors, by the SHA-256 of their PEM, the bundle that goes with them, by its version, and the roots that they stand
// for.
type made struct {
	pem    [sha256.Size]byte
	bundle string
	roots  rootSet
}

// stay is what is remembered of a proxy from one look to the next.
type stay struct {
	look    uint64    // the latest that has seen it
	lost    time.Time // since when it is not connected; zero: it is, or could not be yet
	reached time.Time // since when it has been at the goal; zero: it is not
	// anchors are those that its Envoy had when it last said so. It keeps them while it is away.
	anchors [sha256.Size]byte
}

// holder is a proxy that holds a certificate, and what its agent says.
type holder struct {
	leaves    []Leaf // by end, not empty; the last has not ended
	connected bool
	secrets   *Secrets // nil: it has not said yet
}

func (h *holder) end() time.Time { return h.leaves[len(h.leaves)-1].NotAfter }

// gives notes anchors that proxies are given.
func (u *uptake) gives(t *mesh.Trust) {
	a := made{pem: sha256.Sum256(t.AnchorPEM), roots: setOf(t.Roots)}
	if bundle, ok := translate.Bundle(t); ok {
		a.bundle = bundle.Version
	}
	u.anchors = append(slices.DeleteFunc(u.anchors, func(b made) bool { return a == b }), a)
	u.anchors = u.anchors[max(0, len(u.anchors)-maxAnchors):]
}

// aims sets the goal. Who was at another one begins anew.
func (u *uptake) aims(roots []mesh.RootID, basis identity.Basis) {
	next := goal{setOf(roots), basis}
	if next == u.goal {
		return
	}
	u.goal = next
	for id, s := range u.stays {
		s.reached = time.Time{}
		u.stays[id] = s
	}
}

// look counts. Ready tells that agents can connect by now; handshake is how long one may take.
func (u *uptake) look(now time.Time, ready bool, handshake time.Duration, holders iter.Seq[holder]) rotation.Proxies {
	var out rotation.Proxies
	var behind []rotation.Laggard
	var outdated []string
	if u.stays == nil {
		u.stays = map[mesh.ProxyID]stay{}
	}
	u.looks++
	u.due = time.Time{}
	for h := range holders {
		id, end := h.leaves[0].ProxyID, h.end()
		s := u.stays[id]
		s.look = u.looks
		out.Total++
		out.LastLeafEnds = latest(out.LastLeafEnds, end)
		u.wake(end.Add(time.Second)) // it is good in its last second
		l := rotation.Laggard{Proxy: id.Namespace + "/" + id.Instance, Until: end}
		if h.connected {
			s.lost = time.Time{}
			u.judge(&out, &l, &h)
		} else {
			u.miss(&out, &l, &s, now, ready)
		}
		if l.Reason != "" {
			s.reached = time.Time{}
		} else {
			u.drain(&out, &l, &s, now, handshake)
		}
		if l.Reason != "" {
			behind = append(behind, l)
		}
		if h.secrets != nil {
			s.anchors = h.secrets.Anchors
		}
		if n := len(u.anchors); n == 0 || s.anchors != u.anchors[n-1].pem {
			outdated = append(outdated, l.Proxy)
		}
		u.stays[id] = s
	}
	slices.Sort(outdated)
	out.Outdated = outdated
	if len(u.stays) > out.Total {
		maps.DeleteFunc(u.stays, func(_ mesh.ProxyID, s stay) bool { return s.look != u.looks })
	}
	out.Laggards = sorted(behind)
	return out
}

// judge counts a proxy that is connected, and says why it is behind, if it is.
func (u *uptake) judge(out *rotation.Proxies, l *rotation.Laggard, h *holder) {
	if h.secrets == nil {
		l.Reason, l.Message = rotation.NotAcked, "the proxy has not reported which root CAs its Envoy trusts; older proxy versions do not report this"
		return
	}
	acked := slices.ContainsFunc(u.anchors, func(a made) bool { return a.pem == h.secrets.Anchors && a.roots == u.goal.roots })
	i := slices.IndexFunc(h.leaves, func(e Leaf) bool { return e.Serial == h.secrets.Serial })
	reissued := i >= 0 && h.leaves[i].Fits(u.goal.basis)
	if acked {
		out.Acked++
	}
	if reissued {
		out.Reissued++
	}
	switch {
	case h.secrets.Refused != "":
		out.Nacked++
		l.Reason, l.Message = rotation.Nack, "Envoy rejected the root CAs or its own certificate: "+h.secrets.Refused
	case !acked:
		l.Reason, l.Message = rotation.NotAcked, "Envoy has not acknowledged the root CAs"
	case !reissued:
		l.Reason, l.Message = rotation.OldLeaf, "Envoy still presents a certificate issued under the previous root CA"
	default:
		l.Reason, l.Message = u.clients(h)
	}
}

// clients says why the applications beside a proxy are behind, which cannot acknowledge anything; nothing if they are not.
func (u *uptake) clients(h *holder) (rotation.Reason, string) {
	if h.leaves[0].Kind != mesh.Sidecar {
		return "", ""
	}
	if !slices.ContainsFunc(u.anchors, func(a made) bool {
		return a.roots == u.goal.roots && (a.bundle == "" || slices.Contains(h.secrets.Bundles, a.bundle))
	}) {
		return rotation.Client, "a Workload API client has not received the root CAs, or has only just received them"
	}
	for _, serial := range h.secrets.Application {
		i := slices.IndexFunc(h.leaves, func(e Leaf) bool { return e.Serial == serial })
		if i < 0 || !h.leaves[i].Fits(u.goal.basis) {
			return rotation.Client, "a Workload API client still uses a certificate issued under the previous root CA"
		}
	}
	return "", ""
}

// miss counts a proxy that is not connected.
func (u *uptake) miss(out *rotation.Proxies, l *rotation.Laggard, s *stay, now time.Time, ready bool) {
	if s.lost.IsZero() && ready {
		s.lost = now
	}
	if back := s.lost.Add(u.reconnect); s.lost.IsZero() || now.Before(back) {
		l.Reason, l.Message = rotation.NotAcked, "the proxy is temporarily disconnected"
		if ready {
			u.wake(back)
		}
		return
	}
	out.Away++
	l.Reason, l.Message = rotation.Absent, "the proxy is disconnected; its certificate may stay in use until it expires"
}

// drain counts a proxy that is at the goal.
func (u *uptake) drain(out *rotation.Proxies, l *rotation.Laggard, s *stay, now time.Time, handshake time.Duration) {
	if s.reached.IsZero() {
		s.reached = now
	}
	if drained := s.reached.Add(handshake); now.Before(drained) {
		l.Reason, l.Message = rotation.Draining, "TLS handshakes that started before the update may still be in progress"
		u.wake(drained)
		return
	}
	out.Drained++
}

// lose counts certificates that nobody knows of, because the record of them was damaged.
func lose(out *rotation.Proxies, until time.Time) {
	out.Total++
	out.Away++
	out.LastLeafEnds = latest(out.LastLeafEnds, until)
	out.Laggards = sorted(append(out.Laggards, rotation.Laggard{
		Reason: rotation.Absent, Until: until, Message: "the ledger of issued certificates was damaged; certificates missing from it may still be in use",
	}))
}

// wake has look called again at a time.
func (u *uptake) wake(at time.Time) {
	if u.due.IsZero() || at.Before(u.due) {
		u.due = at
	}
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// urgency orders reasons: first what does not pass by itself.
var urgency = []rotation.Reason{rotation.Nack, rotation.NotAcked, rotation.OldLeaf, rotation.Client, rotation.Absent, rotation.Draining}

// sorted begins with those to be named first.
func sorted(behind []rotation.Laggard) []rotation.Laggard {
	slices.SortFunc(behind, func(a, b rotation.Laggard) int {
		return cmp.Or(cmp.Compare(slices.Index(urgency, a.Reason), slices.Index(urgency, b.Reason)), cmp.Compare(a.Proxy, b.Proxy))
	})
	return behind
}
