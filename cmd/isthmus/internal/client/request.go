package client

import (
	"fmt"
	"os"
	"path/filepath"
	"sort"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/cli"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// maxInput bounds the files of one apply, in bytes: a control plane takes requests of 8 MiB.
const maxInput = 7 << 20

// ApplyRequest reads all files before anything is sent.
func ApplyRequest(g *cli.Globals, paths []string, dryRun bool) (*admin.ApplyRequest, error) {
	request, total := &admin.ApplyRequest{DefaultNamespace: g.NamespaceOrDefault(), DryRun: dryRun}, 0
	for _, path := range paths {
		files, err := expand(path)
		if err != nil {
			return nil, err
		}
		for _, name := range files {
			raw, err := g.Read(name, config.MaxBytes)
			if err != nil {
				return nil, err
			}
			if total += len(raw); total > maxInput {
				return nil, hint.Wrap(hint.Code(fmt.Errorf("the files exceed %d bytes in total", maxInput), "too_large"), "apply them in several steps")
			}
			request.Files = append(request.Files, &admin.File{Name: name, Yaml: raw})
		}
	}
	return request, nil
}

// expand lists the configuration files of a folder, sorted; anything else is itself.
func expand(path string) ([]string, error) {
	info, err := os.Stat(path)
	if path == "-" || err != nil || !info.IsDir() {
		return []string{path}, nil // reading it gives the better error
	}
	var files []string
	for _, pattern := range []string{"*.yaml", "*.yml", "*.json"} {
		found, err := filepath.Glob(filepath.Join(path, pattern))
		if err != nil {
			return nil, exit.Usagef("directory %s: %v", path, err)
		}
		files = append(files, found...)
	}
	if len(files) == 0 {
		return nil, hint.Wrap(hint.Code(fmt.Errorf("directory %s has no *.yaml, *.yml or *.json file", path), "unreadable_file"), "pass the path of the file")
	}
	sort.Strings(files)
	return files, nil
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
func ProxyName(g *cli.Globals, arg string) (namespace, name string, err error) {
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
