// Package event tells what has happened: a cluster was lost, a service has no endpoint any more, a proxy refused its
// configuration.
//
// [Step] compares what a control plane knew a moment ago with what it knows now ([Facts]) and says what is new; only changes
// are events, so that a steady mesh is silent. [Ring] keeps each occurrence, and numbers
// the repetitions. Its size is bounded, and whoever has most in it loses first: one that flaps, or another cluster that does,
// cannot push out the rest.
//
// The package is pure: controlplane finds the facts.
package event

import (
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"isthmus.dev/isthmus/mesh"
)

// Type says whether somebody should look.
type Type string

// The types, as Kubernetes has them.
const (
	Normal  Type = "Normal"
	Warning Type = "Warning"
)

// Reason is why there is an event, for programs. The list is closed: docs/reference/events.md.
type Reason string

// The reasons.
const (
	Started Reason = "Started"

	Joined    Reason = "Joined"
	Left      Reason = "Left"
	Evicted   Reason = "Evicted"
	Blocked   Reason = "Blocked"
	Unblocked Reason = "Unblocked"
	Lost      Reason = "Lost"
	Back      Reason = "Back"
	Drained   Reason = "Drained"
	Undrained Reason = "Undrained"

	NoEndpoints  Reason = "NoEndpoints"
	HasEndpoints Reason = "HasEndpoints"
	Crashed      Reason = "Crashed"

	Exported      Reason = "Exported"
	Unexported    Reason = "Unexported"
	ExportRefused Reason = "ExportRefused"
	ExportReduced Reason = "ExportReduced"
	RulesRefused  Reason = "RulesRefused"

	Connected      Reason = "Connected"
	Disconnected   Reason = "Disconnected"
	ConfigRefused  Reason = "ConfigRefused"
	ConfigAccepted Reason = "ConfigAccepted"

	Applied Reason = "Applied"
	Deleted Reason = "Deleted"
	Invalid Reason = "Invalid"

	RotationDistribute Reason = "RotationDistribute"
	RotationSwitch     Reason = "RotationSwitch"
	RotationSoak       Reason = "RotationSoak"
	RotationRetire     Reason = "RotationRetire"
	RotationRollback   Reason = "RotationRollback"
	RotationDone       Reason = "RotationDone"
	RotationAborted    Reason = "RotationAborted"

	CertificateEnds Reason = "CertificateEnds"
)

// Kinds of what an event is about, beside those of the configuration.
const (
	KindControlPlane = "ControlPlane"
	KindCluster      = "Cluster"
	KindFederation   = "Federation"
	KindProxy        = "Proxy"
	KindCertificate  = "Certificate"
)

// Event is one occurrence.
type Event struct {
	// ID orders events by when they were recorded. It grows over restarts, too.
	ID      uint64
	Type    Type
	Reason  Reason
	Object  mesh.ObjectName // without a namespace where there is none
	Message string
	// Cluster is where it happened, as far as this cluster knows; "" of one that is in no federation.
	Cluster mesh.ClusterName
	// Other says that another cluster is the source: the event is made of what that one has told.
	Other bool
	// GatewayUp is set for Lost if only the control plane is unreachable.
	GatewayUp bool
	// Count numbers the occurrences with the same cluster, object and reason. First is the time of the first, Last of this one.
	Count       uint64
	First, Last time.Time

	repeated bool // the ring has a later occurrence
}

// About names the object as people see it.
func (e *Event) About() string {
	if e.Object.Namespace == "" {
		return e.Object.Kind + " " + e.Object.Name
	}
	return e.Object.String()
}

// maxMessage and maxName bound texts, in bytes: some are from other clusters, or from proxies.
const (
	maxMessage = 400
	maxName    = 253
)

// clean makes a text one line without control characters, of most bytes at most.
func clean(text string, most int) string {
	if len(text) > 4*most {
		text = text[:4*most] // nobody reads a megabyte to keep a line of it
	}
	text = strings.Join(strings.Fields(strings.Map(func(r rune) rune {
		switch {
		case unicode.IsSpace(r):
			return ' '
		case !unicode.IsPrint(r) || r == utf8.RuneError:
			return '?'
		}
		return r
	}, text)), " ")
	if len(text) <= most {
		return text
	}
	const more = "…"
	cut := most - len(more)
	for !utf8.RuneStart(text[cut]) {
		cut--
	}
	return text[:cut] + more
}
