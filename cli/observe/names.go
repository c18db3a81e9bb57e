package observe

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// kindAliases are kubectl's names for what statKinds lists.
var kindAliases = map[string]string{
	"svc": "service", "deploy": "workload", "deployment": "workload", "sts": "workload", "statefulset": "workload",
	"ds": "workload", "daemonset": "workload",
}

// kindOf returns the kind that a word names, in the singular or the plural, or "".
func kindOf(word string) string {
	word = strings.ToLower(word)
	for _, w := range []string{word, strings.TrimSuffix(word, "s")} {
		if slices.Contains(statKinds, w) {
			return w
		}
		if kind, ok := kindAliases[w]; ok {
			return kind
		}
	}
	return ""
}

// withoutKind returns the name in an optional argument NAME or, as in kubectl, TYPE/NAME.
func withoutKind(args []string) string {
	arg := strings.Join(args, "")
	if kind, name, typed := strings.Cut(arg, "/"); typed && kindOf(kind) != "" {
		return name
	}
	return arg
}

type named interface {
	GetName() string
	GetNamespace() string
}

// knownNames lists the objects of some kinds. A Service without pods has no row of statistics.
func knownNames(ctx context.Context, cp command.Client, kinds []string) (all []named, err error) {
	for _, kind := range kinds {
		r, err := cp.Mesh.Stat(ctx, &adminpb.StatRequest{Kind: kind})
		if err != nil {
			return nil, err
		}
		for _, s := range r.GetStats() {
			all = append(all, s)
		}
	}
	if !slices.Contains(kinds, "service") {
		return all, nil
	}
	r, err := cp.Mesh.ListServices(ctx, &adminpb.ListServicesRequest{})
	for _, s := range r.GetServices() {
		all = append(all, s)
	}
	return all, err
}

// checkName explains an empty table for a name that no object of these kinds has. Other formats keep their empty list, for which
// scripts wait.
func checkName(ctx context.Context, cp command.Client, p *terminal.Printer, namespace, name string, kinds ...string) error {
	// An external host has a row only while it has traffic.
	if name == "" || strings.Contains(name, ".") || p.Format != terminal.Table && p.Format != terminal.Wide {
		return nil
	}
	known, err := knownNames(ctx, cp, kinds)
	if err != nil {
		return nil // the empty table stands
	}
	var names, elsewhere []string
	for _, k := range known {
		here := namespace == "" || k.GetNamespace() == "" || k.GetNamespace() == namespace
		switch {
		case k.GetName() == name && here:
			return nil
		case k.GetName() == name:
			elsewhere = append(elsewhere, k.GetNamespace())
		case here:
			names = append(names, k.GetName())
		}
	}
	where := ""
	if namespace != "" {
		where = " in namespace " + namespace
	}
	err = hint.Code(fmt.Errorf("%s %q not found%s", strings.Join(kinds, " or "), name, where), "not_found")
	if len(elsewhere) > 0 {
		return hint.Wrapf(err, "did you mean -n %s?", terminal.Clean(elsewhere[0]))
	}
	slices.Sort(names)
	if like := hint.Nearest(name, slices.Compact(names), 3); len(like) > 0 {
		return hint.Wrapf(err, "did you mean %s?", terminal.Clean(strings.Join(like, ", ")))
	}
	return hint.Wrapf(err, "isthmus stat %s lists the names", kinds[0])
}
