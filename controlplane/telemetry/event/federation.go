package event

import (
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/internal/immutable"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/rotation"
)

// membership is who belongs to the federation.
func (s *step) membership() {
	a, b := s.a.Snapshot.Trust, s.b.Snapshot.Trust
	switch {
	case a == b:
		return
	case a == nil:
		s.add(Normal, Joined, clusterObject(b.Self), "this cluster joined federation %s", b.Federation)
		return
	case b == nil:
		s.add(Normal, Left, clusterObject(a.Self), "this cluster left federation %s", a.Federation)
		return
	}
	for i := range b.Members {
		m := &b.Members[i]
		before, was := a.Member(m.Name)
		switch {
		case was && before.Incarnation != m.Incarnation:
			s.add(Normal, Joined, clusterObject(m.Name), "rejoined the federation")
		case was:
		case slices.Contains(a.Refused, m.Name) && s.a.documented(m.Name):
			s.add(Normal, Unblocked, clusterObject(m.Name), "unblocked by this cluster")
		default:
			s.add(Normal, Joined, clusterObject(m.Name), "joined the federation; may export from namespaces %q", m.Namespaces)
		}
	}
	for i := range a.Members {
		name := a.Members[i].Name
		if _, still := b.Member(name); still {
			continue
		}
		switch {
		case s.b.documented(name):
			s.add(Warning, Blocked, clusterObject(name), "blocked by this cluster")
		case slices.Contains(b.Refused, name):
			s.add(Warning, Evicted, clusterObject(name), "evicted from the federation")
		default:
			s.add(Normal, Left, clusterObject(name), "left the federation")
		}
	}
}

// documented tells whether the federation has a member, blocked here or not.
func (f *Facts) documented(c mesh.ClusterName) bool {
	if f.Document == nil {
		return false
	}
	_, is := f.Document.Member(c)
	return is
}

// members are those that answer, or do not.
func (s *step) members() {
	same := len(s.a.Members) == len(s.b.Members) && (len(s.b.Members) == 0 || &s.a.Members[0] == &s.b.Members[0])
	if same && s.a.Snapshot.Remote.Same(s.b.Snapshot.Remote) {
		return
	}
	was := make(map[mesh.ClusterName]Health, len(s.a.Members))
	for _, m := range s.a.Members {
		was[m.Name] = m.Health
	}
	for _, m := range s.b.Members {
		before, up := was[m.Name], s.b.gatewayUp(m)
		lost := func(what string) {
			s.add(Warning, Lost, clusterObject(m.Name), "%s; its last known services stay in use", what)
			s.out[len(s.out)-1].GatewayUp = up
		}
		switch {
		case m.Health == Down && before != Down && before != Stopped:
			lost("control plane is unreachable")
		case m.Health == Stopped && before != Stopped:
			lost("control plane was stopped")
		case (m.Health == Down || m.Health == Stopped) && !up && s.a.gatewayUp(m):
			lost("east-west gateway is unreachable too")
		case m.Health == Up && before != Up && before != Unsure:
			s.add(Normal, Back, clusterObject(m.Name), "control plane is reachable again")
		}
	}
}

// gatewayUp reports whether a lost member's east-west gateway responds. A control plane announces its stop before its stream
// fails, and the gateway is probed only after that.
func (f *Facts) gatewayUp(m Member) bool {
	c := f.Snapshot.Remote.At(m.Name)
	return c != nil && (c.GatewayUp || m.Health == Stopped && !c.Lost)
}

// rotations are the reasons of phases.
var rotations = map[string]Reason{
	rotation.Distribute.String(): RotationDistribute, rotation.Switch.String(): RotationSwitch, rotation.Soak.String(): RotationSoak,
	rotation.Retire.String(): RotationRetire, rotation.Rollback.String(): RotationRollback,
}

// document is how far the rotation of the root is.
func (s *step) document() {
	a, b := s.a.Document, s.b.Document
	if a == b || a == nil || b == nil {
		return
	}
	was, is := a.Rotation, b.Rotation
	about := mesh.ObjectName{Kind: KindFederation, Name: string(b.Federation)}
	switch {
	case is != nil && (was == nil || was.ID != is.ID || was.Phase.String() != is.Phase.String()):
		s.add(Normal, rotations[is.Phase.String()], about, "root CA %s is replacing %s", is.To, is.From)
	case is != nil || was == nil:
	case b.Order().Signer() == was.To:
		s.add(Normal, RotationDone, about, "root CA %s replaced %s", was.To, was.From)
	default:
		s.add(Warning, RotationAborted, about, "root CA %s stays in use; the rotation to %s was aborted", was.From, was.To)
	}
}

// imports are the services that clusters export to this one, and this one to others.
func (s *step) imports() {
	a, b := s.a.Snapshot, s.b.Snapshot
	if a.Trust == nil || b.Trust == nil {
		return // what comes and goes with a federation is told by that
	}
	for name := range immutable.Diff(a.Imports, b.Imports) {
		var before, now mesh.Import
		if was := a.Imports.At(name); was != nil {
			before = *was
		}
		if is := b.Imports.At(name); is != nil {
			now = *is
		}
		for i := range now.Exporters {
			s.export(name, before.Exporter(now.Exporters[i].Cluster), &now.Exporters[i])
		}
		for i := range before.Exporters {
			of := before.Exporters[i].Cluster
			if _, member := b.Trust.Member(of); member && now.Exporter(of) == nil {
				s.tell(of, Normal, Unexported, serviceObject(name), "no longer exported")
			}
		}
	}
}

// export compares what one cluster exports; before is nil if it did not.
func (s *step) export(name mesh.ServiceName, before, now *mesh.Exporter) {
	about, of := serviceObject(name), now.Cluster
	if before == nil {
		s.tell(of, Normal, Exported, about, "exported")
	}
	if now.Remote == nil {
		return // who is behind an own one is told by backends
	}
	var was *mesh.ExportedService
	if before != nil {
		was = before.Remote
	}
	switch had, has := healthy(was), healthy(now.Remote); {
	case had > 0 && has == 0:
		s.tell(of, Warning, NoEndpoints, about, "no ready endpoints in the exporting cluster")
	case had == 0 && has > 0 && was != nil:
		s.tell(of, Normal, HasEndpoints, about, "ready endpoints in the exporting cluster: %d", has)
	}
	if refused := quarantined(now.Remote); refused != "" && refused != quarantined(was) {
		s.tell(of, Warning, RulesRefused, about, "%s", refused)
	}
}

func healthy(s *mesh.ExportedService) (n uint32) {
	if s != nil {
		for i := range s.Slots {
			n += s.Slots[i].Healthy
		}
	}
	return n
}

// quarantined is the first of the rules that came along with a service and are not used; "" if all are.
func quarantined(s *mesh.ExportedService) string {
	if s == nil || s.Producer == nil {
		return ""
	}
	for _, f := range s.Producer.Findings() {
		if f.Level != mesh.LevelInfo {
			return f.Object + " does not apply as written: " + f.Message
		}
	}
	return ""
}

// refusals are the reasons of findings about exports.
var refusals = map[string]Reason{
	mesh.CodeExportReduced: ExportReduced, mesh.CodeImportReduced: ExportReduced, mesh.CodeImportPatterns: RulesRefused,
}

// leftOut is what of exported services is not used as it is.
func (s *step) leftOut() {
	for of, now := range s.b.LeftOut {
		before := s.a.LeftOut[of]
		if len(now) == 0 || len(now) == len(before) && &now[0] == &before[0] {
			continue
		}
		type said struct{ code, object, message string }
		known := make(map[said]bool, len(before))
		for _, f := range before {
			known[said{f.Code, f.Object, f.Message}] = true
		}
		for _, f := range now {
			if known[said{f.Code, f.Object, f.Message}] {
				continue
			}
			reason, partly := refusals[f.Code]
			if !partly {
				reason = ExportRefused
			}
			s.tell(of, Warning, reason, objectOf(f.Object), "%s", f.Message)
		}
	}
}

// objectOf reads the name that a finding about an export has: "Service namespace/name".
func objectOf(text string) mesh.ObjectName {
	kind, rest, _ := strings.Cut(text, " ")
	namespace, name, _ := strings.Cut(rest, "/")
	return mesh.ObjectName{Kind: kind, Namespace: namespace, Name: name}
}

// certificate is one that somebody has to look after.
type certificate struct {
	name string
	ends time.Time
	soon time.Duration // how long before its end
	fix  string
}

const day = 24 * time.Hour

// certificates tells of those that have come near their end. The alerts of deploy/alerts have the same limits.
func (s *step) certificates() {
	var known []certificate
	if s.a != nil && s.a.Snapshot.Ready {
		if s.a.Now.Equal(s.b.Now) && s.a.Document == s.b.Document && s.a.IntermediateEnds.Equal(s.b.IntermediateEnds) && s.a.Snapshot.Credentials.Same(s.b.Snapshot.Credentials) &&
			s.a.Snapshot.Secrets.Same(s.b.Snapshot.Secrets) {
			return
		}
		known = s.a.ending()
	}
	for _, c := range s.b.ending() {
		if !slices.Contains(known, c) {
			s.add(Warning, CertificateEnds, mesh.ObjectName{Kind: KindCertificate, Name: c.name}, "expires at %s; %s", c.ends.UTC().Format(time.RFC3339), c.fix)
		}
	}
}

// ending are the certificates that are near their end, or behind it. There are few of all of them.
func (f *Facts) ending() []certificate {
	var all []certificate
	if f.Document != nil {
		signer := f.Document.Order().Signer()
		if root, ok := f.Document.Root(signer[:]); ok {
			all = append(all, certificate{"root " + root.ID.String(), root.Certificate.NotAfter, 365 * day, "run isthmus trust rotate on the authority cluster"})
		}
	}
	if !f.IntermediateEnds.IsZero() {
		all = append(all, certificate{"intermediate", f.IntermediateEnds, 30 * day, "automatic renewal is overdue, run isthmus check"})
	}
	for name, c := range f.Snapshot.Certificates().All() {
		all = append(all, certificate{"secret " + name.String(), c.NotAfter, 7 * day, "replace the secret under the same name with isthmus secret create tls"})
	}
	return slices.DeleteFunc(all, func(c certificate) bool { return c.ends.Sub(f.Now) >= c.soon })
}
