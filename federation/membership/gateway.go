package membership

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
	"isthmus.dev/isthmus/trust/ca"
)

// checkGateways rejects gateways that would make other clusters dial their own host or link. Each cluster checks the
// addresses of a DNS name when it resolves the name (federation/gateways/resolve).
func checkGateways(c mesh.ClusterName, gateways []mesh.Gateway, allowLoopback bool) error {
	for _, g := range gateways {
		switch {
		case g.IsLoopback() && !allowLoopback:
			return hint.Wrap(status.Errorf(codes.InvalidArgument, "gateway %s of cluster %q is a loopback address, and the authority's gateway is not", g, c),
				"set --gateway to an address at which the other clusters reach this one")
		case g.Name == "" && !mesh.IsRemoteAddress(g.Address.Addr(), true):
			return hint.Wrap(status.Errorf(codes.InvalidArgument, "gateway %s of cluster %q is a link-local, multicast, broadcast or unspecified address", g, c),
				"set --gateway to an address at which the other clusters reach this one")
		}
	}
	return nil
}

// onOneMachine reports whether the authority is itself reached on loopback, so that members may be too.
func (a *Authority) onOneMachine(d *document.Sealed) bool {
	return slices.ContainsFunc(d.Authority().Gateways, mesh.Gateway.IsLoopback) || a.m.onLoopback != nil && a.m.onLoopback()
}

// MoveBehind replaces a member's gateway addresses by ports at hubs. The caller has checked that the hubs offer them.
func (a *Authority) MoveBehind(c mesh.ClusterName, via []mesh.Tunnel) error {
	a.m.mu.Lock()
	defer a.m.mu.Unlock()
	d := a.m.roster.Current()
	if d == nil {
		return Alone()
	}
	same := func(a, b mesh.Tunnel) bool { return a.Hub == b.Hub && a.Port == b.Port }
	if m, ok := d.Member(c); ok && slices.EqualFunc(m.Via, via, same) {
		return nil
	}
	if err := a.checkMoveBudget(c); err != nil {
		return err
	}
	entry := audit.Entry{Action: audit.Moved, Object: string(c), Actor: string(c)}
	entry.Detail = map[string]string{"via": strings.Join(tunnels.Hubs(via), ",")}
	return a.recorded(entry, func(prev *document.Sealed, key document.Key) (*document.Sealed, error) {
		return document.MoveBehind(prev, key, c, via, a.m.now())
	})
}

// leastBudgeted keeps the budget for moves from shrinking further beyond about 150 members, which is more than 0.3.0 can
// serve. It allows 16 moves at once, then one every 19 hours. If all of 1,000 members do that, each receives 1.5 kB/s.
const leastBudgeted = 256

// checkMoveBudget rejects a move by a member that has moved too often.
//
// Every move is a document, and an offline member of 0.3.0 needs all documents since its own. It can return for as long as
// its intermediate lives, so within that time one member may write at most half of the retained documents. The budget is a
// token bucket replayed from the documents, so it survives restarts and a change of authority.
func (a *Authority) checkMoveBudget(c mesh.ClusterName) error {
	retained := max(a.m.roster.Retained(), leastBudgeted)
	burst := retained / 16
	interval := ca.IntermediateLife / time.Duration(retained/2-burst)
	var refilled time.Time // when the bucket is full again
	for _, moved := range a.m.roster.Moves(c) {
		if moved.After(refilled) {
			refilled = moved
		}
		refilled = refilled.Add(interval)
	}
	next := refilled.Add(-time.Duration(burst-1) * interval)
	if !a.m.now().Before(next) {
		return nil
	}
	message := fmt.Sprintf("the gateways of cluster %q changed too often; the next change is accepted at %s", c, next.UTC().Format(time.RFC3339))
	return hint.Wrap(status.Error(codes.ResourceExhausted, message), "give the gateways a DNS name or a fixed address; changing a DNS record does not count as a gateway change")
}
