package admin

import (
	"cmp"
	"context"
	"time"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/federation"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/membership"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/rotation"
)

// Trust answers what a person asks about the federation's roots. It implements admin.Trust.
type Trust struct{ *federation.Core }

// TrustStatus shows the roots, and how far a rotation is.
func (r Trust) TrustStatus(context.Context, *adminpb.TrustStatusRequest) (*adminpb.TrustStatusResponse, error) {
	d := r.Membership().Roster().Current()
	if d == nil {
		return nil, membership.Alone()
	}
	now, order := time.Now(), d.Order()
	out := &adminpb.TrustStatusResponse{
		Federation: string(d.Federation), Authority: string(d.Authority().Name), Term: d.Version.Term, Seq: d.Version.Seq,
		Epoch: d.Epoch, Phase: order.Phase().String(), Clusters: r.clusters(d, now), Course: courseView(r.Course()),
		Recovery: r.recoveryView(d), Links: r.linkViews(),
	}
	for _, root := range d.Roots {
		out.Roots = append(out.Roots, &adminpb.TrustRoot{
			RootId: root.ID.String(), State: rootStates[root.State], Bridged: root.Bridge != nil,
			NotBeforeUnix: root.Certificate.NotBefore.Unix(), NotAfterUnix: root.Certificate.NotAfter.Unix(),
		})
	}
	for _, b := range d.Burnt {
		out.Burnt = append(out.Burnt, &adminpb.BurntCluster{Name: string(b.Name), UntilUnix: b.Until.Unix(), RootIds: rootNames(b.Roots)})
	}
	for _, alarm := range r.Alarms() {
		out.Alarms = append(out.Alarms, &adminpb.TrustAlarm{Code: alarm.ID, Message: alarm.Message, Hint: alarm.Hint})
	}
	defer r.describeCAs(d, out)
	if d.Rotation == nil {
		return out, nil
	}
	gate := r.Gate(now)
	out.Rotation = rotationView(order, order.Paused(gate))
	out.Gate = &adminpb.TrustGate{
		Name: gate.Name, Open: gate.Open, WaitedSeconds: max(0, now.Sub(r.Membership().Roster().Began().Issued).Seconds()), WaitingFor: waitingView(gate.Waiting),
	}
	return out, nil
}

// rootStates are what people call them.
var rootStates = map[document.RootState]string{1: "active", 2: "published", 3: "tainted"}

// clusters shows how far each is: on the authority all, elsewhere this one.
func (r Trust) clusters(d *document.Sealed, now time.Time) []*adminpb.TrustCluster {
	reports := r.Reports()
	self, _ := r.Membership().Self()
	began := r.Membership().Roster().Began().Version
	var out []*adminpb.TrustCluster
	for _, m := range d.Members {
		if m.Name == self || r.Membership().IsAuthority() {
			said, connected := reports[m.Name]
			view := clusterView(m.Name, said, connected, began, now)
			if view.Ca = "isthmus"; m.Delegates {
				view.Ca = "spire"
			}
			out = append(out, view)
		}
	}
	return out
}

func clusterView(name mesh.ClusterName, said streams.Reported, connected bool, began document.Version, now time.Time) *adminpb.TrustCluster {
	out := &adminpb.TrustCluster{Name: string(name), State: "absent", ReportedSecondsAgo: -1, WireVersion: said.WireVersion, Proxies: &adminpb.TrustProxies{}}
	if connected {
		out.State = "behind"
	}
	if said.Report == nil {
		return out
	}
	p := &said.Report.Proxies
	if said.Report.Document.Compare(began) >= 0 {
		out.State = "ready"
	}
	out.DocumentSeq, out.Epoch, out.RootId = said.Report.Document.Seq, said.Report.Epoch, said.Report.Signer.String()
	out.ReportedSecondsAgo, out.LastLeafEndsUnix = max(0, now.Sub(said.At).Seconds()), unix(p.LastLeafEnds)
	out.Proxies = &adminpb.TrustProxies{
		Total: uint32(p.Total), Acked: uint32(p.Acked), Reissued: uint32(p.Reissued), Drained: uint32(p.Drained), Nacked: uint32(p.Nacked), Away: uint32(p.Away),
	}
	return out
}

func rotationView(o rotation.Order, paused bool) *adminpb.TrustRotation {
	r := o.Rotation
	out := &adminpb.TrustRotation{
		Id: r.ID, Forced: r.Forced, From: r.From.String(), To: r.To.String(), StartedUnix: r.Started.Unix(), Paused: paused,
		DeadlineUnix: unix(r.Deadline), Abortable: o.Abortable(), Canaries: clusterNames(r.Canaries),
	}
	if r.PauseAfter != rotation.Idle {
		out.PauseAfter = r.PauseAfter.String()
	}
	return out
}

func waitingView(all []rotation.Waiting) []*adminpb.TrustWaiting {
	var out []*adminpb.TrustWaiting
	for _, w := range all {
		out = append(out, &adminpb.TrustWaiting{Cluster: string(w.Cluster), Proxy: w.Proxy, Reason: string(w.Reason), Message: w.Message, UntilUnix: unix(w.Until)})
	}
	return out
}

// courseView joins the canaries' part of the switch with the rest of it.
func courseView(c *federation.Course) *adminpb.TrustCourse {
	if c == nil {
		return nil
	}
	out := &adminpb.TrustCourse{
		Id: c.ID, From: c.From.String(), To: c.To.String(), DrainedMs: milliseconds(c.Drained), Lost: waitingView(c.Lost), Over: c.Over, Undone: c.Undone,
	}
	for _, took := range c.Phases {
		name := took.Phase.String()
		if n := len(out.Phases); n == 0 || out.Phases[n-1].Name != name {
			out.Phases = append(out.Phases, &adminpb.TrustPhase{Name: name})
		}
		last := out.Phases[len(out.Phases)-1]
		last.Ms, last.GateMs = last.Ms+milliseconds(took.Whole), last.GateMs+milliseconds(took.Gate)
	}
	return out
}

func unix(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.Unix()
}

func timeOfUnix(unix int64) time.Time {
	if unix == 0 {
		return time.Time{}
	}
	return time.Unix(unix, 0).UTC()
}

// defaultSoak is how long a rotation looks at what it has done before it burns the bridge behind it.
const defaultSoak = 10 * time.Second

// RotateRoot begins a rotation.
func (r Trust) RotateRoot(ctx context.Context, q *adminpb.RotateRootRequest) (*adminpb.RotateRootResponse, error) {
	begun, err := r.beginRotation(ctx, q)
	if err == nil {
		err = r.AwaitHolder(ctx, begun)
	}
	if err != nil {
		return nil, err
	}
	return &adminpb.RotateRootResponse{Rotation: rotationView(rotation.Order{Rotation: begun}, false)}, nil
}

// beginRotation starts a rotation for the command or for the schedule.
func (r Trust) beginRotation(ctx context.Context, q *adminpb.RotateRootRequest) (*rotation.Rotation, error) {
	want := rotation.Rotation{
		Forced: q.GetForced(), Deadline: timeOfUnix(q.GetDeadlineUnix()), Soak: cmp.Or(time.Duration(q.GetSoakMs()*float64(time.Millisecond)), defaultSoak),
		KeyID: q.GetKeyId(),
	}
	for _, c := range q.GetCanaries() {
		want.Canaries = append(want.Canaries, mesh.ClusterName(c))
	}
	if q.GetPauseAfter() != "" {
		var err error
		if want.PauseAfter, err = rotation.ParsePhase(q.PauseAfter); err != nil {
			return nil, err
		}
	}
	return r.RotateAs(audit.UserFrom(ctx), want)
}

// ResumeRotation ends a pause.
func (r Trust) ResumeRotation(ctx context.Context, q *adminpb.ResumeRotationRequest) (*adminpb.ResumeRotationResponse, error) {
	id := r.present()
	return &adminpb.ResumeRotationResponse{Id: id}, r.ResumeAs(audit.UserFrom(ctx), timeOfUnix(q.GetDeadlineUnix()))
}

// AbortRotation undoes the rotation.
func (r Trust) AbortRotation(ctx context.Context, _ *adminpb.AbortRotationRequest) (*adminpb.AbortRotationResponse, error) {
	id := r.present()
	return &adminpb.AbortRotationResponse{Id: id}, r.AbortAs(audit.UserFrom(ctx))
}

// present names the rotation that is under way; "" if none is.
func (r Trust) present() string {
	if d := r.Membership().Roster().Current(); d != nil && d.Rotation != nil {
		return d.Rotation.ID
	}
	return ""
}

// VerifyTrust makes a handshake with other members.
func (r Trust) VerifyTrust(ctx context.Context, q *adminpb.VerifyTrustRequest) (*adminpb.VerifyTrustResponse, error) {
	if q.GetEachGateway() {
		return &adminpb.VerifyTrustResponse{Pairs: pairViews(r.VerifyGateways(ctx))}, nil
	}
	var members []mesh.ClusterName
	for _, c := range q.GetClusters() {
		members = append(members, mesh.ClusterName(c))
	}
	checks, pairs, err := r.Verify(ctx, members)
	if err != nil {
		return nil, err
	}
	return &adminpb.VerifyTrustResponse{Checks: adminrpc.Checks(checks), Pairs: pairViews(pairs)}, nil
}

func pairViews(pairs []federation.Pair) (out []*adminpb.TrustPair) {
	for _, p := range pairs {
		pair := &adminpb.TrustPair{From: string(p.From), To: string(p.To)}
		if p.Err != nil {
			pair.Error = p.Err.Error()
		}
		out = append(out, pair)
	}
	return out
}
