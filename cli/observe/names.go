package observe

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/tappb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/clientname"
)

// kindOf returns the kind that a word names, in the singular or the plural or as kubectl does, or "".
func kindOf(word string) string {
	word = strings.ToLower(word)
	for _, kind := range []string{word, strings.TrimSuffix(word, "s"), string(clientname.TypeOf(word))} {
		if slices.Contains(statKinds, kind) {
			return kind
		}
	}
	return ""
}

// parseSubject reads the optional NAME of a command that shows traffic. Without one, it selects the namespace.
func parseSubject(text, namespace string) (clientname.Client, error) {
	client, err := command.ParseClient(cmp.Or(text, "-"), namespace)
	if client.Kind != clientname.InMesh { // metrics know an address only as an external host
		client.Names = []clientname.Name{{Namespace: namespace, Name: text}}
	}
	return client, err
}

// rowsOf returns the rows of the first reading of a name that has any. Metrics know only workloads and services, so the name of a
// pod, an app label or a service account is then replaced by its workloads, if byPods is set.
func rowsOf[T any](
	ctx context.Context, cp command.Client, of clientname.Client, byPods bool, query func(clientname.Name) ([]T, error),
) ([]T, error) {
	literal := of.Names[len(of.Names)-1] // first, because an external host has dots
	rows, err := query(literal)
	if err != nil || len(rows) > 0 || literal.Name == "" {
		return rows, err
	}
	for _, name := range of.Names[:len(of.Names)-1] {
		if rows, _ := query(name); len(rows) > 0 { // a user may lack access to what only looks like a namespace
			return rows, nil
		}
	}
	if !byPods {
		return rows, nil
	}
	all, err := command.Instances(ctx, cp, of)
	for _, name := range workloadsOf(clientname.Select(all, of.Names...)) {
		more, err := query(name)
		if err != nil {
			return nil, err
		}
		rows = append(rows, more...)
	}
	return rows, err
}

// workloadsOf returns the names that pods have in metrics.
func workloadsOf(pods []clientname.Instance) (names []clientname.Name) {
	for _, pod := range pods {
		if name := (clientname.Name{Namespace: pod.Namespace, Name: pod.Workload}); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// resolveSubject replaces a name that proxies do not know, such as a pod's, by the workload or the application of its pods.
func resolveSubject(ctx context.Context, cp command.Client, s *tappb.Subject, clientOnly bool) error {
	if s.GetName() == "" {
		return nil
	}
	all, err := command.Instances(ctx, cp, clientname.Client{Cluster: mesh.ClusterName(s.GetCluster())})
	pods := clientname.Select(all, clientname.Name{Namespace: s.GetNamespace(), Name: s.GetName()})
	if len(pods) == 0 || slices.ContainsFunc(pods, func(p clientname.Instance) bool {
		return p.Workload == s.GetName() || !clientOnly && slices.Contains(p.Services, s.GetName())
	}) {
		return err
	}
	workloads := workloadsOf(pods)
	switch first := pods[0]; {
	case len(workloads) == 1 && first.App != s.GetName():
		s.Namespace, s.Name = first.Namespace, first.Workload
	case !slices.ContainsFunc(pods, func(p clientname.Instance) bool { return p.App != first.App }):
		s.Name = first.App
	default:
		names := terminal.Map(workloads, func(n clientname.Name) string { return n.Name + "." + n.Namespace })
		return hint.Wrapf(exit.Usagef("%s names several applications", s.GetName()), "name one workload: %s", hint.Several(names, 5))
	}
	return nil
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
func checkName(ctx context.Context, cp command.Client, p *terminal.Printer, of clientname.Client, kinds ...string) error {
	namespace, name := of.Names[len(of.Names)-1].Namespace, of.Names[len(of.Names)-1].Name
	// An external host has a row only while it has traffic.
	if name == "" || strings.Contains(name, ".") || p.Format != terminal.Table && p.Format != terminal.Wide {
		return nil
	}
	if slices.Contains(kinds, "workload") {
		if pods, _ := command.Instances(ctx, cp, of); len(clientname.Select(pods, of.Names...)) > 0 { // rowsOf has reported any error
			return nil
		}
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
