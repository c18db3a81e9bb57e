package observe

import (
	"fmt"
	"math"
	"time"

	"isthmus.dev/isthmus/api/peer/observepb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// NewSpan writes a span.
func NewSpan(s *traffic.Span) *observepb.Span {
	out := &observepb.Span{
		Id: s.ID[:], Destination: s.Reporter == traffic.Destination, StartNs: s.Start.UnixNano(), TookNs: int64(s.Took),
		Source: newPeer(&s.Source), Target: newPeer(&s.Destination), Service: string(s.Service), Protocol: string(s.Protocol),
		Code: uint32(s.Code), Grpc: s.GRPC, Flags: s.Flags, Method: s.Method, Path: s.Path, Route: s.Route, Tried: s.Tried, RequestId: s.RequestID,
	}
	if s.Parent != (traffic.SpanID{}) {
		out.Parent = s.Parent[:]
	}
	for _, t := range s.Tags {
		out.Tags = append(out.Tags, &observepb.Tag{Name: t.Name, Value: t.Value})
	}
	return out
}

func newPeer(p *traffic.Party) *observepb.Peer {
	return &observepb.Peer{Cluster: string(p.Cluster), Namespace: p.Namespace, Workload: p.Workload, App: p.App, Version: p.Version, Principal: p.Principal}
}

// ReadSpan reads what NewSpan has written, or anybody else.
func ReadSpan(trace traffic.TraceID, s *observepb.Span) (traffic.Span, error) {
	out := traffic.Span{
		Trace: trace, Start: time.Unix(0, s.GetStartNs()), Took: time.Duration(s.GetTookNs()),
		Series: traffic.Series{
			Source: readPeer(s.GetSource()), Destination: readPeer(s.GetTarget()), Service: mesh.Host(s.GetService()), Protocol: mesh.Protocol(s.GetProtocol()),
			Code: uint16(s.GetCode()), GRPC: s.GetGrpc(), Flags: s.GetFlags(),
		},
		Method: s.GetMethod(), Path: s.GetPath(), Route: s.GetRoute(), Tried: s.GetTried(), RequestID: s.GetRequestId(),
	}
	if s.GetDestination() {
		out.Reporter = traffic.Destination
	}
	for _, t := range s.GetTags() {
		out.Tags = append(out.Tags, traffic.Label{Name: t.GetName(), Value: t.GetValue()})
	}
	if copy(out.ID[:], s.GetId()) != len(s.GetId()) || copy(out.Parent[:], s.GetParent()) != len(s.GetParent()) || s.GetCode() > math.MaxUint16 {
		return traffic.Span{}, fmt.Errorf("invalid span %.20x with parent %.20x and status %d", s.GetId(), s.GetParent(), s.GetCode())
	}
	return out, out.Validate()
}

func readPeer(p *observepb.Peer) traffic.Party {
	return traffic.Party{
		Cluster: mesh.ClusterName(p.GetCluster()), Namespace: p.GetNamespace(), Workload: p.GetWorkload(), App: p.GetApp(), Version: p.GetVersion(), Principal: p.GetPrincipal(),
	}
}
