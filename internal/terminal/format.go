package terminal

import (
	"fmt"
	"math"
	"strconv"
	"time"
)

// List is every list in JSON.
type List[T any] struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Items      []T    `json:"items"`
}

// NewList returns a list of what the CLI itself describes, such as clusters, services, proxies or tokens.
func NewList[T any](kind string, items []T) List[T] { return List[T]{"isthmus.dev/v1", kind, items} }

// Map converts each item. The result is never nil, so that JSON shows [] and not null.
func Map[T, U any](items []T, convert func(T) U) []U {
	out := make([]U, len(items))
	for i, item := range items {
		out[i] = convert(item)
	}
	return out
}

// OrEmpty makes a missing list an empty one, so that JSON says [] and never null.
func OrEmpty(list []string) []string {
	if list == nil {
		return []string{}
	}
	return list
}

// Optional is nil for an empty text.
func Optional[T comparable](v T) *T {
	var none T
	if v == none {
		return nil
	}
	return &v
}

// Value returns what known points to, or the zero value if it is nil.
func Value[T any](known *T) (v T) {
	if known != nil {
		v = *known
	}
	return v
}

// OrNone is empty for what is unknown.
func OrNone[T any](value *T, format string) string {
	if value == nil {
		return ""
	}
	return fmt.Sprintf(format, *value)
}

// Count writes "1 error", "2 errors".
func Count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Ago prints an age in seconds with one unit.
func Ago(seconds float64) string {
	d := time.Duration(seconds * float64(time.Second))
	switch {
	case d < 10*time.Second:
		return fmt.Sprintf("%.1fs", seconds)
	case d < 2*time.Minute:
		return fmt.Sprintf("%.0fs", seconds)
	case d < 2*time.Hour:
		return fmt.Sprintf("%.0fm", d.Minutes())
	case d < 48*time.Hour:
		return fmt.Sprintf("%.0fh", d.Hours())
	}
	return fmt.Sprintf("%.0fd", d.Hours()/24)
}

// Percent writes a share in percent, with two digits after the point at most.
func Percent(share float64) string {
	return strconv.FormatFloat(math.Round(10_000*share)/100, 'f', -1, 64) + " %"
}
