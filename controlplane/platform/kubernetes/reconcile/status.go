package reconcile

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
)

// This file decides what an object's own status says of it in Kubernetes.

// Types and reasons. Programs branch on them.
const (
	ConditionAccepted = "isthmus.dev/Accepted"

	reasonAccepted = "Accepted"
	reasonWarnings = "AcceptedWithWarnings"
	reasonRefused  = "Refused"
)

// ConditionType is the type of the condition that objects of a kind have; empty: they have none, for their status is Kubernetes' own or the Gateway API's.
func ConditionType(kind string) string {
	if k, _ := config.KindNamed(kind); kind == config.KindService || kind == config.KindNamespace || k.IsGatewayAPI() {
		return ""
	}
	return ConditionAccepted
}

// mostSaid findings are told of one object.
const mostSaid = 5

// ConditionOf is the condition of an object with some findings.
func ConditionOf(kind string, findings []mesh.Finding) mesh.Condition {
	out := mesh.Condition{Type: ConditionType(kind), True: !config.HasError(findings), Reason: reasonAccepted}
	if len(findings) == 0 {
		return out
	}
	if out.Reason = reasonWarnings; !out.True {
		out.Reason = reasonRefused
	}
	var lines []string
	for _, f := range findings[:min(len(findings), mostSaid)] {
		line := f.Code + " " + f.Path + ": " + f.Message
		if f.Fix != "" {
			line += " (" + f.Fix + ")"
		}
		lines = append(lines, line)
	}
	if more := len(findings) - mostSaid; more > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", more))
	}
	out.Message = strings.Join(lines, "; ")
	return out
}

// StatusOrder is in which order objects are told what was found in them, where that takes long: first those that are refused, of these and of the
// others those first whose findings have changed last, for somebody waits there. due has each with the number of the look that saw it.
func StatusOrder(due map[mesh.ObjectName]int, found map[mesh.ObjectName][]mesh.Finding) []mesh.ObjectName {
	refused := make(map[mesh.ObjectName]bool)
	for name := range due {
		if config.HasError(found[name]) {
			refused[name] = true
		}
	}
	return slices.SortedFunc(maps.Keys(due), func(a, b mesh.ObjectName) int {
		if refused[a] != refused[b] {
			if refused[a] {
				return -1
			}
			return 1
		}
		return cmp.Compare(due[b], due[a])
	})
}
