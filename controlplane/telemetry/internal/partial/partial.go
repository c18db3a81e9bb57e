// Package partial marks a response of Prometheus that may lack data, as when Thanos cannot reach one of its stores.
package partial

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Error is returned together with a usable result.
type Error struct{ warnings []string }

func (e *Error) Error() string {
	return fmt.Sprintf("the response of Prometheus may be incomplete: %.300q", strings.Join(e.warnings, "; "))
}

// Of returns an [Error] for the warnings of a response, or nil if they are all remarks about the expression.
func Of(warnings []string) error {
	warnings = slices.DeleteFunc(slices.Clone(warnings), func(w string) bool { return strings.HasPrefix(w, "PromQL ") })
	if len(warnings) == 0 {
		return nil
	}
	return &Error{warnings}
}

// Is reports whether err came with a usable result.
func Is(err error) bool {
	var partial *Error
	return errors.As(err, &partial)
}
