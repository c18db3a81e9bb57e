package command

import (
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// ApplyRequest reads all files of -f and args before anything is sent.
func ApplyRequest(c *cobra.Command, g *Globals, selected *Files, args []string, dryRun bool) (*adminpb.ApplyRequest, error) {
	files, err := selected.Read(c, g, args, config.MaxInputBytes)
	if err != nil {
		return nil, err
	}
	request := &adminpb.ApplyRequest{DefaultNamespace: g.NamespaceOrDefault(), DryRun: dryRun}
	for _, f := range files {
		request.Files = append(request.Files, &adminpb.File{Name: f.Name, Yaml: f.Data})
	}
	return request, nil
}

// KindName returns the canonical name of a kind that a user typed. It returns an unknown name unchanged.
func KindName(name string) string {
	if known, ok := config.KindNamed(name); ok {
		return known.Name
	}
	return name
}

// ExplainMissing adds a hint to "not found": most often the namespace was forgotten.
func ExplainMissing(err error, kind, namespace, name string) error {
	if status.Code(err) != codes.NotFound || hint.Of(err) != "" {
		return err
	}
	return hint.Wrapf(err, "search all namespaces: isthmus get %s -A (%s is not in namespace %s)", kind, name, namespace)
}

// ProxyName reads NAME.NAMESPACE or NAMESPACE/NAME. A namespace has no dot, a name may; with -n all of it is the name,
// unless it ends with that namespace.
func ProxyName(g *Globals, arg string) (namespace, name string, err error) {
	if g.AllNamespaces {
		return "", "", exit.Usagef("-A cannot be used with a proxy name")
	}
	namespace, name, given := strings.Cut(arg, "/")
	switch dot := strings.LastIndexByte(arg, '.'); {
	case given:
	case g.Namespace != "":
		namespace, name = g.Namespace, strings.TrimSuffix(arg, "."+g.Namespace)
	case dot >= 0:
		namespace, name = arg[dot+1:], arg[:dot]
	default:
		namespace, name = g.NamespaceOrDefault(), arg
	}
	switch {
	case namespace == "" || name == "" || strings.Contains(name, "/"):
		return "", "", exit.Usagef("%q is not a proxy name; use NAME.NAMESPACE", arg)
	case g.Namespace != "" && g.Namespace != namespace:
		return "", "", exit.Usagef("the namespace of %q does not match -n %s", arg, g.Namespace)
	}
	return namespace, name, nil
}

// CheckNames refuses names that no control plane accepts, before anything is asked of one.
func CheckNames(cluster, federation string) error {
	if err := mesh.ClusterName(cluster).Validate(); err != nil {
		return hint.Code(err, exit.CodeUsage)
	}
	if err := mesh.FederationName(federation).Validate(); err != nil {
		return hint.Code(err, exit.CodeUsage)
	}
	return nil
}

// CheckWindow is about --window: proxies tell every two seconds.
func CheckWindow(window time.Duration) error {
	if window < time.Second {
		return exit.Usagef("--window %v is less than a second", window)
	}
	return nil
}
