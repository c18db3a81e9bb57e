package admin

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/admin/clusterdrain"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/federation"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/gossip"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/observe"
	"isthmus.dev/isthmus/federation/observe/stream"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/version"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
	"isthmus.dev/isthmus/trust/rotation"
	"isthmus.dev/isthmus/trust/spire"
)

// MembershipConfig is the configuration of a Membership.
type MembershipConfig struct {
	State platform.State
	Peers *federation.Core
	SPIRE *spire.Authority
	// OwnSPIRE is set if each replica has its own SPIRE server.
	OwnSPIRE bool
	// Gateways is platform.Cluster.Gateways.
	Gateways func(ctx context.Context, given []string) ([]string, error)
	// NodeRegions is platform.Settings.NodeRegions.
	NodeRegions func(context.Context) ([]string, error)
	// Progress reports how far this cluster's proxies have followed the federation document.
	Progress func() rotation.Proxies
	// Pulse returns this cluster's health summary; nil while it is unknown.
	Pulse func() *observe.Pulse
	// Status reports these three addresses.
	WorkloadSocket, MetricsAddress, PrometheusURL string
	Log                                           *slog.Logger
}

// Membership answers what a person asks about the federation. It implements Federation.
type Membership struct {
	MembershipConfig
	membership *membership.Membership
}

// NewMembership returns the membership RPCs.
func NewMembership(c MembershipConfig) *Membership {
	return &Membership{MembershipConfig: c, membership: c.Peers.Membership()}
}

// Look has the other clusters tell what was counted there.
func (o *Membership) Look(ctx context.Context) map[mesh.ClusterName]time.Duration {
	o.Peers.Look(ctx)
	apart := map[mesh.ClusterName]time.Duration{}
	for name, told := range o.Peers.Telling() {
		if told.Connected {
			apart[name] = told.Period
		}
	}
	return apart
}

// Status says who this control plane is.
func (o *Membership) Status(context.Context, *adminpb.StatusRequest) (*adminpb.StatusResponse, error) {
	snapshot := o.State.Snapshot()
	status := &adminpb.StatusResponse{
		Ready: snapshot.Ready && snapshot.Trust != nil, Version: version.String(),
		WorkloadSocket: o.WorkloadSocket, MetricsSocket: o.MetricsAddress, PrometheusUrl: o.PrometheusURL,
	}
	trust := o.Peers.Addresses().Trust()
	if trust == nil {
		return status, nil
	}
	status.Cluster, status.Federation, status.Role = string(trust.Self), string(trust.Federation), "member"
	status.DocumentTerm, status.DocumentSeq = trust.Term, trust.Seq
	status.Observing, status.DrainedClusters = observing(o.Peers.Telling()), clusterdrain.Members(snapshot)
	if until := o.membership.BurntIfLeft(); !until.IsZero() {
		status.LeaveBurnsUntilUnix = until.Unix()
	}
	if self, ok := trust.Member(trust.Self); ok {
		status.Role, status.Region, status.Gateways = role(self), self.Region, addresses(self)
	}
	return status, nil
}

// Init founds a federation.
func (o *Membership) Init(ctx context.Context, r *adminpb.InitRequest) (*adminpb.InitResponse, error) {
	return o.found(ctx, r, false)
}

// InitUnattended is Init for a caller that cannot show the passphrase. The first backup generates another one.
func (o *Membership) InitUnattended(ctx context.Context, r *adminpb.InitRequest) error {
	_, err := o.found(ctx, r, true)
	return err
}

func (o *Membership) found(ctx context.Context, r *adminpb.InitRequest, unattended bool) (*adminpb.InitResponse, error) {
	request := membership.FoundRequest{
		Cluster: mesh.ClusterName(r.GetCluster()), Federation: mesh.FederationName(r.GetFederation()),
		Region: r.GetRegion(), Gateways: r.GetGateways(), Passphrase: r.GetPassphrase(),
		Delegates: o.delegates(r.GetSpireSocket()), Unattended: unattended,
	}
	if err := o.adopt(ctx, r.GetSpireSocket(), request.Cluster, request.Federation); err != nil {
		return nil, err
	}
	err := o.membership.CheckFound(request)
	if err != nil {
		return nil, err
	}
	if request.Gateways, err = o.awaitGateways(ctx, request.Gateways, r.GetNoWait()); err != nil {
		return nil, err
	}
	if request.Region == "" && o.NodeRegions != nil {
		labels, err := o.NodeRegions(ctx)
		if err != nil {
			return nil, err
		}
		if request.Region, err = document.RegionOfNodes(labels); err != nil {
			return nil, hint.Code(err, "usage")
		}
	}
	founded, err := o.membership.Found(request)
	if err != nil {
		return nil, err
	}
	if err := o.followed(ctx); err != nil {
		o.Log.Error("cannot update the SPIRE server's CA", "err", err) // the passphrase below is shown once
	}
	return &adminpb.InitResponse{RecoveryFile: founded.RecoveryFile, Passphrase: founded.Passphrase, Phases: phases(founded.Phases)}, nil
}

// CreateToken makes a token for one more cluster, or for a member to join again.
func (o *Membership) CreateToken(ctx context.Context, r *adminpb.CreateTokenRequest) (*adminpb.CreateTokenResponse, error) {
	if err := o.checkRotate(r); err != nil {
		return nil, err
	}
	token, expires, err := o.Peers.Hubs().CreateToken(ctx, join.Grant{
		Cluster: mesh.ClusterName(r.GetCluster()), Namespaces: r.GetNamespaces(), Life: time.Duration(r.GetTtlSeconds()) * time.Second,
		Rejoin: r.GetRejoin(), Rotate: r.GetRotate(), Region: r.GetRegion(), By: audit.UserFrom(ctx),
	}, r.GetVia())
	if err != nil {
		return nil, err
	}
	return &adminpb.CreateTokenResponse{
		Token: token, Cluster: r.GetCluster(), ExpiresUnix: expires.Unix(), Region: r.GetRegion(), Rotate: r.GetRotate(), Via: r.GetVia(),
	}, nil
}

// catalogues are what each cluster exports, as far as this one has it.
func (o *Membership) catalogues(now time.Time, heard map[mesh.ClusterName]federation.Verdict) map[mesh.ClusterName]*adminpb.Catalogue {
	own := &adminpb.Catalogue{}
	for _, s := range o.State.Snapshot().Services.All() {
		if s.Export != nil {
			own.Services++
		}
	}
	self, _ := o.membership.Self()
	out := map[mesh.ClusterName]*adminpb.Catalogue{self: own}
	for _, v := range heard {
		if s := &v.Contact; !s.LastSeen.IsZero() {
			out[s.Cluster] = &adminpb.Catalogue{Services: uint32(s.Services), HeardSecondsAgo: max(0, now.Sub(s.LastSeen).Seconds()), Findings: uint32(len(s.Findings)), Error: v.Reason}
		}
	}
	return out
}

// ListTokens lists the tokens of the authority.
func (o *Membership) ListTokens(context.Context, *adminpb.ListTokensRequest) (*adminpb.ListTokensResponse, error) {
	out := &adminpb.ListTokensResponse{}
	for _, t := range o.membership.Tokens().List() {
		out.Tokens = append(out.Tokens, &adminpb.TokenInfo{
			Id: t.ID, Cluster: string(t.Cluster), Namespaces: t.Namespaces, ExpiresUnix: t.Expires.Unix(), State: t.State, Region: t.Region,
		})
	}
	return out, nil
}

// TokenCreators returns the credential that created each open join token, by the token's ID.
func (o *Membership) TokenCreators() map[string]string {
	creators := map[string]string{}
	for _, t := range o.membership.Tokens().List() {
		if t.State == "open" {
			creators[t.ID] = t.Creator
		}
	}
	return creators
}

// RevokeToken ends open tokens by id or cluster.
func (o *Membership) RevokeToken(ctx context.Context, r *adminpb.RevokeTokenRequest) (*adminpb.RevokeTokenResponse, error) {
	n, err := o.membership.Tokens().RevokeAs(audit.UserFrom(ctx), r.GetId())
	return &adminpb.RevokeTokenResponse{Revoked: int32(n)}, err
}

// Join redeems a token and returns when proxies can be served.
func (o *Membership) Join(ctx context.Context, r *adminpb.JoinRequest) (*adminpb.JoinResponse, error) {
	start := time.Now()
	if err := o.adoptFor(ctx, r); err != nil {
		return nil, err
	}
	request := membership.JoinRequest{
		Token: r.GetToken(), Cluster: mesh.ClusterName(r.GetExpectCluster()), Region: r.GetRegion(), Gateways: r.GetGateways(),
		Delegates: o.delegates(r.GetSpireSocket()), Once: r.GetNoWait(),
	}
	err := o.membership.CheckJoin(request)
	if err != nil {
		return nil, err
	}
	if token, _ := join.Decode(request.Token); len(token.GetVia()) == 0 { // CheckJoin has decoded it
		if request.Gateways, err = o.awaitGateways(ctx, request.Gateways, r.GetNoWait()); err != nil {
			return nil, err
		}
	}
	if request.Region == "" && o.NodeRegions != nil {
		if request.NodeRegions, err = o.NodeRegions(ctx); err != nil {
			return nil, err
		}
	}
	result, err := o.membership.Join(ctx, request)
	if err != nil {
		return nil, err
	}
	if err := o.followed(ctx); err != nil {
		return nil, err
	}
	out := phases(result.Phases)
	synced := time.Now()
	if err := o.serving(ctx); err != nil {
		return nil, err
	}
	out = append(out, &adminpb.Phase{Name: "serve", Ms: milliseconds(time.Since(synced))})
	return &adminpb.JoinResponse{
		Cluster: string(result.Cluster), Federation: string(result.Federation), Phases: out, TotalMs: milliseconds(time.Since(start)),
		Rejoined: result.Rejoined, Warnings: append(o.rejoinWarnings(), o.pathWarnings()...),
	}, nil
}

// pathWarnings names the members with which this cluster shares no IP family.
func (o *Membership) pathWarnings() (out []string) {
	for _, check := range o.Peers.Checks() {
		if check.ID == "ip-family" {
			out = append(out, check.Message+"; "+check.Hint)
		}
	}
	return out
}

// awaitGateways returns this cluster's gateway addresses. Unless noWait is set, it retries until ctx ends while they are unknown.
func (o *Membership) awaitGateways(ctx context.Context, given []string, noWait bool) ([]string, error) {
	for {
		addresses, err := o.Gateways(ctx, given)
		if noWait || hint.CodeOf(err) != platform.CodeNoGatewayAddress || !backoff.Sleep(ctx, 200*time.Millisecond) {
			return addresses, err
		}
	}
}

// serving waits until the new membership has reached the state that proxies are served from.
func (o *Membership) serving(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for range o.State.Watch(ctx) {
		if s := o.State.Snapshot(); s.Ready && s.Trust != nil {
			return nil
		}
	}
	return hint.Code(fmt.Errorf("joined the federation, but the initial sync has not finished: %w", ctx.Err()), "timeout")
}

// Leave ends this cluster's membership.
func (o *Membership) Leave(ctx context.Context, q *adminpb.LeaveRequest) (*adminpb.LeaveResponse, error) {
	until, err := o.Peers.Leave(ctx, q.GetLocal())
	if err != nil || until.IsZero() {
		return &adminpb.LeaveResponse{}, err
	}
	return &adminpb.LeaveResponse{BurntUntilUnix: until.Unix()}, nil
}

// observing is what others are asked for of their calls.
func observing(told map[mesh.ClusterName]stream.Status) *adminpb.Observing {
	out := &adminpb.Observing{}
	for _, s := range told {
		if s.Connected && s.Asked > 0 {
			out.Clusters++
			out.PeriodMs = uint32(s.Asked.Milliseconds())
			out.BytesPerSecond += s.BytesPerSecond()
		}
	}
	return out
}

// ListClusters lists the members in the order of their admission: the document says who belongs, streams and gossip
// say who lives.
func (o *Membership) ListClusters(context.Context, *adminpb.ListClustersRequest) (*adminpb.ListClustersResponse, error) {
	return o.list(o.Pulse), nil
}

// Members implements [Federation].
func (o *Membership) Members() *adminpb.ListClustersResponse {
	return o.list(func() *observe.Pulse { return nil })
}

func (o *Membership) list(ownPulse func() *observe.Pulse) *adminpb.ListClustersResponse {
	trust := o.Peers.Addresses().Trust()
	if trust == nil {
		return &adminpb.ListClustersResponse{}
	}
	heard := o.heard()
	out, told, now := o.clusters(trust, heard), o.Peers.Telling(), time.Now()
	catalogues, formers := o.catalogues(now, heard), o.membership.FormerAuthorities()
	for _, c := range out.Clusters {
		name := mesh.ClusterName(c.GetName())
		c.Catalogue, c.HadRootKey = catalogues[name], slices.Contains(formers, name)
		if p, ok := heard[name]; ok && !c.Self {
			if c.RoundTripMs = milliseconds(p.RoundTrip); !p.LastSeen.IsZero() {
				c.LastSeenSeconds = time.Since(p.LastSeen).Seconds()
			}
		}
		pulse := told[name].Pulse
		if c.Self {
			pulse = ownPulse()
		}
		if pulse != nil {
			c.Pulse, c.PulseAgeSeconds, c.PulseStale = pulse.Wire(), max(0, now.Sub(pulse.At).Seconds()), pulse.Stale(now)
		}
	}
	return out
}

// clusters are the members without what changes all the time.
func (o *Membership) clusters(trust *mesh.Trust, heard map[mesh.ClusterName]federation.Verdict) *adminpb.ListClustersResponse {
	out, blocked, reports := &adminpb.ListClustersResponse{}, o.membership.Roster().Blocked(), o.Peers.Reports()
	drained := clusterdrain.Members(o.State.Snapshot())
	for _, member := range o.membership.Roster().Current().Members { // who is blocked is not in trust
		m := &member.Member
		if inUse, ok := trust.Member(m.Name); ok {
			m = inUse
		}
		c := &adminpb.Cluster{
			Name: string(m.Name), Role: role(m), Region: m.Region, Gateways: addresses(m), Self: m.Name == trust.Self,
			State: string(gossip.Ready), DocumentSeq: trust.Seq, Namespaces: m.Namespaces, WireVersion: reports[m.Name].WireVersion,
			Drained: slices.Contains(drained, string(m.Name)), Via: tunnels.Hubs(m.Via),
		}
		if p, ok := heard[m.Name]; ok && !c.Self {
			c.State, c.DocumentSeq = string(p.State), p.Said.Seq
		}
		if catalogue := o.State.Snapshot().Remote.At(m.Name); catalogue != nil {
			c.GatewayUp = catalogue.GatewayUp
		}
		if (slices.Contains(blocked, m.Name) || o.membership.Roster().OnHold()) && !c.Self {
			c.State, c.DocumentSeq = stateBlocked, 0
		}
		out.Clusters = append(out.Clusters, c)
	}
	return out
}

func role(m *mesh.Member) string {
	if m.Authority {
		return "authority"
	}
	return "member"
}

func addresses(m *mesh.Member) []string {
	var out []string
	for _, g := range m.Gateways {
		out = append(out, g.String())
	}
	return out
}

func phases(all []join.Phase) []*adminpb.Phase {
	var out []*adminpb.Phase
	for _, p := range all {
		out = append(out, &adminpb.Phase{Name: p.Name, Ms: milliseconds(p.Took)})
	}
	return out
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
