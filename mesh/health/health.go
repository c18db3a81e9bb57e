// Package health defines the checks of `isthmus check` and their results, whichever component makes them.
package health

import (
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// Status is the outcome of a check.
type Status string

// The values of Status, as `isthmus check` prints them.
const (
	OK   Status = "ok"
	Warn Status = "warn"
	Fail Status = "fail"
)

// Check is one fact that an operator should know, and what to do about it.
type Check struct {
	ID            string // has a [Definition]
	Status        Status
	Message, Hint string
	// Members are the other members that a warning is about. If all of them are unreachable, it is no problem of its own.
	Members []mesh.ClusterName
	// Isolates is set if the warning is why Members are unreachable. Their problems then give it as the cause.
	Isolates bool
	// CausedBy is the ID of the check whose warning fully explains this one.
	CausedBy string
	// Namespace is set if the check is about one namespace, whose team may see it.
	Namespace string
}

// Unless returns a passing check with the given message if err is nil. Otherwise the check has the given status, and err's message and hint.
func Unless(err error, id string, status Status, message string) Check {
	if err != nil {
		return Check{ID: id, Status: status, Message: err.Error(), Hint: hint.Of(err)}
	}
	return Check{ID: id, Status: OK, Message: message}
}
