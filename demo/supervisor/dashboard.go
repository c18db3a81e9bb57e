package supervisor

import (
	"context"
	"errors"
	"net/http"

	"isthmus.dev/isthmus/dashboard"
	"isthmus.dev/isthmus/demo/control"
)

// serveDashboard shows the federation as the authority's cluster sees it, until ctx ends. That cluster may be away meanwhile.
func (s *Supervisor) serveDashboard(ctx context.Context) error {
	if s.Doors.Dashboard == nil {
		return nil
	}
	defer context.AfterFunc(ctx, func() { s.dashboard.Close() })()
	if err := s.dashboard.Serve(s.Doors.Dashboard); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return ctx.Err()
}

// newDashboard makes it once the clusters' folders are known.
func (s *Supervisor) newDashboard() error {
	for _, c := range s.clusters {
		if !c.Authority {
			continue
		}
		conn, err := control.DialAdmin(c.admin())
		if err != nil {
			return err
		}
		target := []string{"--cluster", c.Name}
		s.dashboard = dashboard.New(dashboard.Config{Admin: conn, AllowTap: true, AllowWrites: true, Target: &target, Log: s.Log})
	}
	return nil
}

// dashboardURL is the address of the page; nil without one. A fresh one opens it, once.
func (s *Supervisor) dashboardURL(fresh bool) *string {
	switch {
	case s.Doors.Dashboard == nil:
		return nil
	case fresh:
		return new(s.dashboard.URL(s.Doors.Dashboard.Addr().String()))
	}
	return new("http://" + s.Doors.Dashboard.Addr().String() + "/")
}
