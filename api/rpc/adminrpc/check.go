package adminrpc

import (
	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/mesh/health"
)

// Checks converts the results of health checks to API messages.
func Checks(checks []health.Check) (out []*adminpb.Check) {
	for _, c := range checks {
		out = append(out, &adminpb.Check{
			Id: c.ID, Status: string(c.Status), Message: c.Message, Hint: c.Hint, CausedBy: c.CausedBy, Namespace: c.Namespace,
		})
	}
	return out
}
