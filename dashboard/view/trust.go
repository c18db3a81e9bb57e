package view

import (
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
)

// Trust is by which roots clusters believe each other, and how far a rotation is.
type Trust struct {
	Authority string `json:"authority"`
	Phase     string `json:"phase"` // idle, distribute, switch, soak, retire, rollback
	Document  string `json:"document"`
	// Rotation is null while none is under way.
	Rotation *Rotation      `json:"rotation"`
	Roots    []Root         `json:"roots"`
	Clusters []TrustCluster `json:"clusters"`
	Burnt    []Burnt        `json:"burnt"`
	Alarms   []Alarm        `json:"alarms"`
	// Issuer certifies the root CAs automatically; empty if there is none.
	Issuer string `json:"issuer"`
}

// Rotation is one that is under way.
type Rotation struct {
	Started    time.Time  `json:"started"`
	Forced     bool       `json:"forced"`
	Paused     bool       `json:"paused"`
	WaitingFor []Blocking `json:"waitingFor"`
}

// Blocking is who has not done yet what the next phase needs.
type Blocking struct {
	Cluster string `json:"cluster"`
	Proxy   string `json:"proxy"` // empty: the cluster
	Message string `json:"message"`
	// Until is when it ends by itself that this is waited for; null: only by what Message says.
	Until *time.Time `json:"until"`
}

// Root is one that is trusted.
type Root struct {
	ID      string    `json:"id"`
	State   string    `json:"state"` // active, published, tainted
	Ends    time.Time `json:"ends"`
	Bridged bool      `json:"bridged"`
	// Key is where the private key is; empty except on the authority.
	Key string `json:"key"`
	// Chain is the certificate from a corporate CA, then the CAs above it. The pointer keeps Root comparable.
	Chain *[]certificate `json:"chain"`
}

type certificate struct {
	Subject string    `json:"subject"`
	Issuer  string    `json:"issuer"`
	Ends    time.Time `json:"ends"`
}

// TrustCluster is how far one cluster is.
type TrustCluster struct {
	Name     string `json:"name"`
	State    string `json:"state"` // ready, behind, absent, blocked
	Health   Health `json:"health"`
	Document uint64 `json:"document"`
	Root     string `json:"root"`
	CA       string `json:"ca"`
	// Proxies is null where the cluster has not told.
	Proxies  *TrustProxies `json:"proxies"`
	LeafEnds *time.Time    `json:"leafEnds"` // when the last certificate of a proxy ends
	// CAEnds is when its intermediate CA expires; null if unknown.
	CAEnds *time.Time `json:"caEnds"`
	// ReportedSeconds is how long ago it has told; null: never.
	ReportedSeconds *float64 `json:"reportedSeconds"`
}

// TrustProxies are how many there are, trust the newest roots, have certificates by the newest one, and are away.
type TrustProxies struct {
	Total    uint32 `json:"total"`
	Acked    uint32 `json:"acked"`
	Reissued uint32 `json:"reissued"`
	Away     uint32 `json:"away"`
}

// Burnt is a name that no cluster may have until its certificates have ended.
type Burnt struct {
	Name  string    `json:"name"`
	Until time.Time `json:"until"`
}

// Alarm is what somebody has to look at.
type Alarm struct {
	Message string `json:"message"`
	Hint    string `json:"hint"`
}

// TrustOf shows it; document is its version.
func TrustOf(t *adminpb.TrustStatusResponse, document string) Trust {
	out := Trust{Authority: t.GetAuthority(), Phase: t.GetPhase(), Document: document, Roots: []Root{}, Clusters: []TrustCluster{}, Burnt: []Burnt{}, Alarms: []Alarm{}}
	out.Issuer = t.GetIssuer()
	if r := t.GetRotation(); r != nil {
		out.Rotation = &Rotation{Started: at(r.GetStartedUnix()), Forced: r.GetForced(), Paused: r.GetPaused(), WaitingFor: []Blocking{}}
		for _, w := range t.GetGate().GetWaitingFor() {
			b := Blocking{Cluster: w.GetCluster(), Proxy: w.GetProxy(), Message: w.GetMessage()}
			if w.GetUntilUnix() > 0 {
				b.Until = new(at(w.GetUntilUnix()))
			}
			out.Rotation.WaitingFor = append(out.Rotation.WaitingFor, b)
		}
	}
	for _, r := range t.GetRoots() {
		chain := []certificate{}
		for _, c := range r.GetChain() {
			chain = append(chain, certificate{c.GetSubject(), c.GetIssuer(), at(c.GetNotAfterUnix())})
		}
		out.Roots = append(out.Roots, Root{r.GetRootId(), r.GetState(), at(r.GetNotAfterUnix()), r.GetBridged(), r.GetKeyLocation(), &chain})
	}
	for _, c := range t.GetClusters() {
		one := TrustCluster{Name: c.GetName(), State: c.GetState(), Health: trustHealth(c.GetState()), Document: c.GetDocumentSeq(), Root: c.GetRootId(), CA: c.GetCa()}
		if c.GetLastLeafEndsUnix() > 0 {
			one.LeafEnds = new(at(c.GetLastLeafEndsUnix()))
		}
		if c.GetIntermediateNotAfterUnix() > 0 {
			one.CAEnds = new(at(c.GetIntermediateNotAfterUnix()))
		}
		if c.GetReportedSecondsAgo() >= 0 {
			p := c.GetProxies()
			one.ReportedSeconds, one.Proxies = new(c.GetReportedSecondsAgo()), &TrustProxies{p.GetTotal(), p.GetAcked(), p.GetReissued(), p.GetAway()}
		}
		if one.Health == Well && out.waitsFor(one.Name) {
			one.Health = Degraded
		}
		out.Clusters = append(out.Clusters, one)
	}
	for _, b := range t.GetBurnt() {
		out.Burnt = append(out.Burnt, Burnt{b.GetName(), at(b.GetUntilUnix())})
	}
	for _, a := range t.GetAlarms() {
		out.Alarms = append(out.Alarms, Alarm{a.GetMessage(), a.GetHint()})
	}
	slices.SortFunc(out.Clusters, func(a, b TrustCluster) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// waitsFor tells whether a rotation waits for a cluster, or for a proxy there.
func (t *Trust) waitsFor(cluster string) bool {
	return t.Rotation != nil && slices.ContainsFunc(t.Rotation.WaitingFor, func(b Blocking) bool { return b.Cluster == cluster })
}

func at(unix int64) time.Time { return time.Unix(unix, 0).UTC() }

func trustHealth(state string) Health {
	switch state {
	case "ready":
		return Well
	case "behind":
		return Degraded
	}
	return Down
}
