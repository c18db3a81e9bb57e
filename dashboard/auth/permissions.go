package auth

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/api/rpc/scope"
	"isthmus.dev/isthmus/mesh"
)

// Grant gives the members of an OIDC group, or one user, a permission in some namespaces.
type Grant struct {
	// Permission is view, write or tap. The last two include the first.
	Permission string
	// Name is the group or, with ForUser, the user, as the provider names them.
	Name       string
	ForUser    bool
	Namespaces scope.Scope
}

// ParseGrant reads PERMISSION:NAME=NAMESPACE[,NAMESPACE]. The name may contain any character.
func ParseGrant(text string) (Grant, error) {
	permission, rest, _ := strings.Cut(text, ":")
	at := strings.LastIndexByte(rest, '=')
	if at < 1 || !slices.Contains([]string{"view", "write", "tap"}, permission) {
		return Grant{}, fmt.Errorf("%q must be view, write or tap, followed by :NAME=NAMESPACES, such as view:team-a=shop,web", text)
	}
	namespaces := strings.Split(rest[at+1:], ",")
	for _, name := range namespaces {
		if name != "*" && !mesh.IsLabel(name) {
			return Grant{}, fmt.Errorf("%q names the invalid namespace %q: use a DNS label, or * for all", text, name)
		}
	}
	return Grant{Permission: permission, Name: rest[:at], Namespaces: scope.Of(namespaces...)}, nil
}

func (g Grant) appliesTo(id identity) bool {
	if g.ForUser {
		return id.User != "" && id.User == g.Name
	}
	return slices.Contains(id.Claimed, g.Name)
}

// permissions returns what the grants and RBAC allow a user. If RBAC cannot be checked, it allows nothing.
func (s *Service) permissions(ctx context.Context, id identity) (scope.Viewer, error) {
	key, err := json.Marshal(id)
	if err != nil {
		return scope.Viewer{}, err
	}
	if viewer, ok := s.viewers.get(string(key)); ok {
		return viewer, nil
	}
	viewer := scope.Viewer{Name: id.Name}
	if k := s.config.Kubernetes; k != nil {
		if viewer, err = k.permissions(ctx, id); err != nil {
			s.config.Log.Warn("cannot check permissions", "user", id.Name, "err", err)
			return scope.Viewer{}, unavailable(errors.New("the Kubernetes API server did not confirm your permissions"))
		}
	}
	for _, g := range s.config.Grants {
		if !g.appliesTo(id) {
			continue
		}
		viewer.View = viewer.View.Union(g.Namespaces)
		switch g.Permission {
		case "write":
			viewer.Write = viewer.Write.Union(g.Namespaces)
		case "tap":
			viewer.Tap = viewer.Tap.Union(g.Namespaces)
		}
	}
	s.viewers.put(string(key), id.Name, viewer, s.config.Now().Add(recheck))
	return viewer, nil
}
