package dashboard

import (
	"encoding/json"
	"net/http"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/scope"
	"isthmus.dev/isthmus/config/draft"
	"isthmus.dev/isthmus/dashboard/view"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
)

// longestChange bounds what a page sends, in bytes.
const longestChange = 64 << 10

// routeChange is what a page wants of a VirtualService: other weights, or an earlier version.
type routeChange struct {
	// Version is the one that the person has seen. If there is another now, nothing is changed.
	Version int64 `json:"version"`
	// Weights are "v1=50,v2=50"; empty: an earlier version comes back, To or the one before.
	Weights string `json:"weights"`
	Route   string `json:"route"` // whose weights they are, see [draft.Weigh]
	To      int64  `json:"to"`
}

// changeRoute does what `isthmus route set-weight` and `isthmus route undo` do.
func (s *Server) changeRoute(w http.ResponseWriter, r *http.Request) (err error) {
	var said routeChange
	defer func() {
		object := r.PathValue("namespace") + "/" + r.PathValue("name")
		s.audit(r, "change-route", err, "route", object, "weights", said.Weights, "to", said.To, "field", said.Route)
	}()
	if err := s.mayWrite(r); err != nil {
		return err
	}
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, longestChange)).Decode(&said); err != nil {
		return exit.Usagef("invalid request body: %v", err)
	}
	kind, name := routeNamed(r.PathValue("name"))
	c, kept := adminrpc.NewConfigClient(s.admin), &adminpb.HistoryRequest{Kind: kind, Namespace: r.PathValue("namespace"), Name: name}
	history, err := c.History(r.Context(), kept)
	if err != nil {
		return err
	}
	next, err := said.of(history.GetObjects())
	if err != nil {
		return err
	}
	response, err := c.Apply(r.Context(), next.Request(false))
	if err != nil {
		return err
	}
	s.stored.Forget()
	s.feeds.anew()
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(view.AppliedOf(response)) // else the browser went
	return nil
}

// mayWrite checks the write permission. [auth.Guard] has already rejected any Origin but the dashboard's own.
func (s *Server) mayWrite(r *http.Request) error {
	switch {
	case s.users == nil || !s.door.AllowWrites:
		return s.door.MayWrite(r)
	case r.Header.Get("Origin") == "":
		return scope.Denied("the request has no Origin header")
	case !viewerOf(r).Write.Allows(r.PathValue("namespace")):
		return scope.Denied("you have no permission to change routes in this namespace")
	}
	return nil
}

// of makes the draft, which is refused unless the object still is as it was seen.
func (c routeChange) of(versions []*adminpb.Object) (next draft.Draft, err error) {
	if len(versions) > 0 && c.Weights != "" {
		var weights map[string]uint32
		if weights, err = draft.ParseWeights(c.Weights); err == nil {
			next, err = draft.Weigh(versions[0], c.Route, weights)
		}
		err = hint.Code(err, exit.CodeUsage) // a page takes a server error for an unknown outcome
	} else {
		next, _, err = draft.Back(versions, c.To)
	}
	if err == nil {
		next.Old.Version = c.Version
	}
	return next, err
}
