package telemetry

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// This file marks a response of Prometheus that may lack data, as when Thanos cannot reach one of its stores.

// PartialError is returned together with a usable result.
type PartialError struct{ warnings []string }

func (e *PartialError) Error() string {
	return fmt.Sprintf("the response of Prometheus may be incomplete: %.300q", strings.Join(e.warnings, "; "))
}

// Partial returns an [PartialError] for the warnings of a response, or nil if they are all remarks about the expression.
func Partial(warnings []string) error {
	warnings = slices.DeleteFunc(slices.Clone(warnings), func(w string) bool { return strings.HasPrefix(w, "PromQL ") })
	if len(warnings) == 0 {
		return nil
	}
	return &PartialError{warnings}
}

// IsPartial reports whether err came with a usable result.
func IsPartial(err error) bool {
	var partial *PartialError
	return errors.As(err, &partial)
}
