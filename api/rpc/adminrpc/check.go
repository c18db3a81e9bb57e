package adminrpc

import (
	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/internal/health"
)

// Checks converts the results of health checks to API messages.
func Checks(checks []health.Check) (out []*admin.Check) {
	for _, c := range checks {
		out = append(out, &admin.Check{Id: c.ID, Status: string(c.Status), Message: c.Message, Hint: c.Hint})
	}
	return out
}
