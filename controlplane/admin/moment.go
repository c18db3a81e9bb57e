package admin

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/controlplane/telemetry"
	"isthmus.dev/isthmus/controlplane/telemetry/history"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/federation/gossip"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// moment is what an answer is about: the present, or how it was at a time of the past hour. Who answers takes it first, and then asks it, and
// neither the clock nor the present state.
type moment struct {
	snapshot *world.Snapshot
	traffic  Traffic
	then     *history.Moment // nil: the present
	at       time.Time       // if then is set
}

// dated is a question that can be about the past.
type dated interface{ GetAtUnixMs() int64 }

// moment is what a question is about.
func (c *Config) moment(about dated) (*moment, error) {
	if about.GetAtUnixMs() == 0 {
		return &moment{snapshot: c.State.Snapshot(), traffic: c.Telemetry.Traffic}, nil
	}
	at, now := time.UnixMilli(about.GetAtUnixMs()), time.Now()
	switch {
	case c.Telemetry.Past == nil:
		return nil, status.Error(codes.Unimplemented, "this control plane keeps no history")
	case at.After(now.Add(history.Finest)):
		return nil, hint.Wrap(hint.Code(status.Errorf(codes.InvalidArgument, "%s is in the future", at.UTC().Format(time.RFC3339)), "usage"), "the control plane's current time is "+now.UTC().Format(time.RFC3339))
	}
	then, err := c.Telemetry.Past.At(at)
	if err != nil {
		return nil, hint.Wrap(hint.Code(status.Error(codes.OutOfRange, err.Error()), hint.CodeOf(err)), hint.Of(err))
	}
	m := &moment{snapshot: then.Snapshot, then: then, at: at}
	if c.Telemetry.Traffic != nil {
		answered := map[mesh.ClusterName]bool{selfOf(then.Snapshot): true}
		members, err := decoded(then.Clusters, &adminpb.ListClustersResponse{})
		if err != nil {
			return nil, err
		}
		for _, one := range members.GetClusters() {
			answered[mesh.ClusterName(one.GetName())] = one.GetState() == string(gossip.Ready)
		}
		m.traffic = counted{c.Telemetry.Traffic, answered}
	}
	return m, nil
}

// now is the time up to which calls are asked about.
func (m *moment) now() time.Time { return m.asOf(time.Now()) }

// asOf is now for who has looked at the clock.
func (m *moment) asOf(now time.Time) time.Time {
	if m.then != nil {
		return m.at
	}
	return now
}

// taken is when the snapshot was: what is in it has its age by that. When others were last heard of is no change, and so not remembered.
func (m *moment) taken() time.Time {
	if m.then != nil {
		return m.then.At
	}
	return time.Now()
}

// counted is what had been counted up to an earlier time.
type counted struct {
	Traffic
	answered map[mesh.ClusterName]bool // the clusters that did then
}

// Window implements [Traffic].
func (c counted) Window(now time.Time, d time.Duration) telemetry.Window { return c.Around(now, d, 0) }

// Around implements [Traffic]. When a cluster had last told something is known only if it has told nothing since; else it told then if it answered.
func (c counted) Around(now time.Time, d, slack time.Duration) telemetry.Window {
	w := c.Traffic.Around(now, d, slack)
	for name, heard := range w.Heard {
		switch {
		case w.Span <= 0 || heard.After(now) && !c.answered[name] && name != w.Self:
			delete(w.Heard, name)
		case heard.After(now):
			w.Heard[name] = now
		}
	}
	return w
}

// decoded is an answer that was kept.
func decoded[M proto.Message](encoded []byte, into M) (M, error) {
	if err := proto.Unmarshal(encoded, into); err != nil {
		return into, fmt.Errorf("read the historical state: %w", err)
	}
	return into, nil
}

// ListClusters is the federation's, or what it was.
func (f federationServer) ListClusters(ctx context.Context, r *adminpb.ListClustersRequest) (*adminpb.ListClustersResponse, error) {
	m, err := f.config.moment(r)
	if err != nil || m.then == nil {
		return ask(ctx, err, r, f.Federation.ListClusters)
	}
	return decoded(m.then.Clusters, &adminpb.ListClustersResponse{})
}

// TrustStatus is the federation's, or what it was.
func (s *trustServer) TrustStatus(ctx context.Context, r *adminpb.TrustStatusRequest) (*adminpb.TrustStatusResponse, error) {
	m, err := s.config.moment(r)
	if err != nil || m.then == nil {
		return ask(ctx, err, r, s.ScheduledTrust.TrustStatus)
	}
	return decoded(m.then.Trust, &adminpb.TrustStatusResponse{})
}

// ProxyStatus shows what each proxy has taken. Of the past it is known whether it was connected, and what it refused.
func (s *meshServer) ProxyStatus(_ context.Context, r *adminpb.ProxyStatusRequest) (*adminpb.ProxyStatusResponse, error) {
	m, err := s.config.moment(r)
	if err != nil {
		return nil, err
	}
	if m.then != nil {
		return decoded(m.then.Proxies, &adminpb.ProxyStatusResponse{})
	}
	response := &adminpb.ProxyStatusResponse{}
	if s.config.Proxies != nil {
		response.Proxies = s.config.Proxies.Proxies()
	}
	return response, nil
}

// ask asks about the present, unless there was an error.
func ask[Q, A any](ctx context.Context, err error, question Q, of func(context.Context, Q) (A, error)) (answer A, _ error) {
	if err != nil {
		return answer, err
	}
	return of(ctx, question)
}

// Past says which times can be asked about.
func (s *meshServer) Past(context.Context, *adminpb.PastRequest) (*adminpb.PastResponse, error) {
	if s.config.Telemetry.Past == nil {
		return nil, status.Error(codes.Unimplemented, "this control plane keeps no history")
	}
	now := time.Now()
	size := s.config.Telemetry.Past.Size(now)
	out := &adminpb.PastResponse{NowUnixMs: now.UnixMilli(), FromUnixMs: now.UnixMilli(), Moments: uint32(size.Moments), Bytes: uint64(size.Bytes), Thinned: size.Thinned}
	if !size.From.IsZero() {
		out.FromUnixMs = size.From.UnixMilli()
	}
	return out, nil
}
