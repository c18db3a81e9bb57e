package mcs

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/analyze"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
)

// maxDifferences is how many conflicts a message describes.
const maxDifferences = 8

func condition(kind string, is bool, reason, message string) metav1.Condition {
	out := metav1.Condition{Type: kind, Status: metav1.ConditionFalse, Reason: reason, Message: message}
	if is {
		out.Status = metav1.ConditionTrue
	}
	return out
}

func describe(f mesh.Finding) string {
	return strings.TrimSuffix(f.Code+": "+f.Message+"; "+f.Fix, "; ")
}

// importCondition returns the Ready condition that follows from the edge ports. allocated is false while some are undecided.
func importCondition(s *world.Snapshot, i *mesh.Import) (ready metav1.Condition, allocated bool) {
	var ports mesh.EdgePorts
	if of := s.EdgePorts.At(i.Service); of != nil {
		ports = *of
	}
	for _, number := range remotePorts(i) {
		if at, ok := ports[number]; !ok {
			return ready, false
		} else if at == 0 {
			return condition("Ready", false, "EdgePortsExhausted", fmt.Sprintf(
				"the edge proxy has no free port in the share of the exporting clusters, "+
					"so pods without a sidecar cannot reach port %d in other clusters; widen the Helm value edge.ports", number)), true
		}
	}
	return condition("Ready", true, "Ready", ""), true
}

// exportConditions returns Valid, Ready and Conflict, or nothing if the snapshot does not have the ServiceExport yet. failure is
// why a valid export does not work, as far as the snapshot does not show it. Our own conditions follow only if true.
func exportConditions(s *world.Snapshot, name mesh.ServiceName, failure string) []metav1.Condition {
	object := mesh.ObjectName{Kind: config.KindServiceExport, Namespace: name.Namespace, Name: name.Name}
	invalid := func(reason, message string) []metav1.Condition {
		return []metav1.Condition{condition("Valid", false, reason, message), condition("Ready", false, "Failed", message), conflict(nil)}
	}
	switch findings, bypassed := s.Findings.At(object), s.Bypassed(name); {
	case s.Objects.At(object) == nil && findings != nil && config.HasError(*findings):
		return invalid("Invalid", describe((*findings)[slices.IndexFunc(*findings, func(f mesh.Finding) bool { return f.Level == mesh.LevelError })]))
	case s.Objects.At(object) == nil:
		return nil
	case bypassed != nil && bypassed.Service == nil:
		return invalid("InvalidServiceType", fmt.Sprintf("Service %s %s, so it cannot be exported", name, bypassed.Why))
	case s.Services.At(name) == nil:
		return invalid("NoService", fmt.Sprintf("Service %s does not exist; it is exported as soon as it is created", name))
	}
	i := s.Imports.At(name)
	if i != nil && i.Exporter(s.Identity.Self) == nil {
		i = nil
	}
	out := []metav1.Condition{condition("Valid", true, "Valid", ""), exportReady(s, name, failure), conflict(i)}
	for _, c := range analyze.ExportConditions(s, name) {
		if c.Message != "" {
			out = append(out, condition(c.Type, true, c.Reason, c.Message))
		}
	}
	return out
}

func exportReady(s *world.Snapshot, name mesh.ServiceName, failure string) metav1.Condition {
	if s.Trust == nil {
		return condition("Ready", false, "Pending", "this cluster is not in a federation; isthmus check names the next step")
	}
	b := s.Backends.At(name)
	switch self, member := s.Trust.Member(s.Trust.Self); {
	case !member || !self.Grants(name.Namespace):
		failure = fmt.Sprintf("cluster %s is not granted namespace %s; run on the authority cluster: isthmus cluster grant %[1]s %[2]s", s.Trust.Self, name.Namespace)
	case !b.Edge && slices.ContainsFunc(b.Instances, func(w *mesh.Workload) bool { return w.Bare && !b.Bridged[w.Name] }):
		failure = cmp.Or(failure, "no edge proxy is ready, so other clusters cannot reach the pods without a sidecar; check the Deployment isthmus-edge, or inject sidecars")
	case len(b.Foreign) > 0:
		failure = cmp.Or(failure, "endpoints at the address of a Service or of another namespace's workload are omitted; "+
			"isthmus analyze lists them under "+mesh.CodeAddressOwned)
	case b.OmittedPods > 0:
		failure = cmp.Or(failure, fmt.Sprintf("a headless Service exports at most %d endpoints, so %d are omitted; split the Service, or give it a cluster IP", mesh.MaxPodRecords, b.OmittedPods))
	}
	if failure != "" {
		return condition("Ready", false, "Failed", failure)
	}
	return condition("Ready", true, "Exported", "")
}

// conflict returns the Conflict condition of all exports of an import, which may be nil.
func conflict(i *mesh.Import) metav1.Condition {
	var reasons, messages []string
	add := func(reason, format string, args ...any) {
		if !slices.Contains(reasons, reason) {
			reasons = append(reasons, reason)
		}
		if len(messages) < maxDifferences {
			messages = append(messages, fmt.Sprintf(format, args...))
		}
	}
	if i != nil {
		winner := i.Resolution.Winner
		for _, d := range i.Resolution.Differences {
			add(d.Reason, "%s: cluster %s has %.1000s and cluster %s has %.1000s; the export of cluster %s is the oldest and wins", d.Property, winner, d.WinnerValue, d.Cluster, d.Value, winner)
		}
		for _, c := range i.Conflicts {
			add("PortConflict", "port %d is %s in cluster %s and %s in cluster %s, which gets no traffic at that port", c.Port, c.OwnerProtocol, i.Owner, c.Protocol, c.Cluster)
		}
	}
	if len(reasons) == 0 {
		return condition("Conflict", false, "NoConflicts", "")
	}
	return condition("Conflict", true, strings.Join(reasons, ","), strings.Join(messages, ". "))
}
