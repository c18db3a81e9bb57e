// Package health defines the result of one check of `isthmus check`, whichever component makes it.
package health

import "isthmus.dev/isthmus/internal/hint"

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
	ID            string
	Status        Status
	Message, Hint string
}

// Unless returns a passing check with the given message if err is nil. Otherwise the check has the given status, and err's message and hint.
func Unless(err error, id string, status Status, message string) Check {
	if err != nil {
		return Check{ID: id, Status: status, Message: err.Error(), Hint: hint.Of(err)}
	}
	return Check{ID: id, Status: OK, Message: message}
}
