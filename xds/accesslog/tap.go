package accesslog

import (
	"slices"
	"strings"

	"isthmus.dev/isthmus/api/tappb"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/traffic"
)

// Matches tells whether a viewer wants to see a call. Of a call between two proxies of a cluster it is the caller's that counts: it is one
// call, and one line.
func Matches(f *tappb.Filter, e *Entry) bool {
	if e.Reporter == traffic.Destination && e.Source.Principal != "" && e.Source.Cluster == e.Destination.Cluster {
		return false
	}
	if !e.Protocol.IsHTTP() && (f.GetPath() != "" || f.GetMethod() != "" || f.GetLeastStatus() > 0 || f.GetMostStatus() > 0) {
		return false // a connection has none of these
	}
	from := func(s *tappb.Subject) bool { return inCluster(s, &e.Source) && isParty(s, &e.Source) }
	to := func(s *tappb.Subject) bool {
		return inCluster(s, &e.Destination) && (isParty(s, &e.Destination) || isService(s, e.Service))
	}
	code, of, here := uint32(e.Code), mesh.ClusterName(f.GetOfCluster()), &e.Source
	if e.Reporter == traffic.Destination {
		here = &e.Destination
	}
	switch {
	case f.GetEither() != nil && !from(f.GetEither()) && !to(f.GetEither()),
		f.GetFrom() != nil && !from(f.GetFrom()), f.GetTo() != nil && !to(f.GetTo()),
		!strings.HasPrefix(e.Path, f.GetPath()), f.GetMethod() != "" && !strings.EqualFold(f.GetMethod(), e.Method),
		code < f.GetLeastStatus(), f.GetMostStatus() > 0 && code > f.GetMostStatus(),
		uint64(e.Duration.Microseconds()) < f.GetLeastMicroseconds(),
		of != "" && e.Source.Cluster != of && e.Destination.Cluster != of && !slices.Contains(f.GetNamespaces(), here.Namespace):
		return false
	}
	return true
}

func inCluster(s *tappb.Subject, p *traffic.Party) bool {
	return s.GetCluster() == "" || s.GetCluster() == string(p.Cluster)
}

// isParty tells whether a party is the subject: an empty name is every one of a namespace.
func isParty(s *tappb.Subject, p *traffic.Party) bool {
	return (s.GetNamespace() == "" || s.GetNamespace() == p.Namespace) && (s.GetName() == "" || s.GetName() == p.Workload || s.GetName() == p.App)
}

func isService(s *tappb.Subject, host mesh.Host) bool {
	name, _, ok := mesh.ParseHost(host)
	if !ok {
		return s.GetNamespace() == "" && s.GetName() != "" && s.GetName() == string(host)
	}
	return (s.GetNamespace() == "" || s.GetNamespace() == name.Namespace) && (s.GetName() == "" || s.GetName() == name.Name || s.GetName() == string(host))
}

// Call is what a viewer is shown of a call. Tokens stand in query strings: they are left out unless somebody asks for them.
func Call(e *Entry, query bool) *tappb.Call {
	path := e.Path
	if !query {
		path, _, _ = strings.Cut(path, "?")
	}
	return &tappb.Call{
		StartUnixUs: e.Start.UnixMicro(), Microseconds: uint64(e.Duration.Microseconds()), Server: e.Reporter == traffic.Destination,
		Source: party(&e.Source), Destination: party(&e.Destination), Service: string(e.Service), Protocol: string(e.Protocol),
		Code: uint32(e.Code), Grpc: e.GRPC, Flags: e.Flags, Method: e.Method, Path: path, TraceId: e.TraceID, Received: e.Received, Sent: e.Sent,
	}
}

func party(p *traffic.Party) *tappb.Party {
	return &tappb.Party{Cluster: string(p.Cluster), Namespace: p.Namespace, Workload: p.Workload, App: p.App, Version: p.Version, Principal: p.Principal}
}

// ReadCall checks and cleans a call that somebody else tells of, in place.
func ReadCall(c *tappb.Call) error {
	read := func(p *tappb.Party) traffic.Party {
		return traffic.Party{Cluster: mesh.ClusterName(p.GetCluster()), Namespace: p.GetNamespace(), Workload: p.GetWorkload(), App: p.GetApp(), Version: p.GetVersion(), Principal: p.GetPrincipal()}
	}
	s := traffic.Series{
		Source: read(c.GetSource()), Destination: read(c.GetDestination()), Service: mesh.Host(c.GetService()), Protocol: mesh.Protocol(c.GetProtocol()),
		GRPC: c.GetGrpc(), Flags: c.GetFlags(),
	}
	if err := s.Validate(); err != nil {
		return err
	}
	c.Method, c.Path, c.TraceId, c.Code = Clean(c.GetMethod(), 32), Clean(c.GetPath(), MaxPath), trace(c.GetTraceId()), min(c.GetCode(), 999)
	return nil
}
