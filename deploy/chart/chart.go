// Package chart has the Helm chart that puts Isthmus into a cluster of Kubernetes, and renders it as Helm does: `helm install` of this
// folder makes the same objects.
package chart

import (
	"embed"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/loader/archive"
	chartv2 "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/engine"
	"helm.sh/helm/v4/pkg/strvals"

	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/version"
)

//go:embed all:templates charts files Chart.yaml values.yaml values.schema.json .helmignore
var files embed.FS

// Namespace is where the chart is installed.
const Namespace = "isthmus-system"

// Options of a rendering.
type Options struct {
	// Version is the appVersion: the tag of the images where the values name none.
	Version string
	// Values replace those of values.yaml.
	Values map[string]any
	// Kubernetes is the version of the cluster; empty: any that is supported.
	Kubernetes string
}

// load returns the embedded chart.
func load() (*chartv2.Chart, error) {
	var all []*archive.BufferedFile
	err := fs.WalkDir(files, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := files.ReadFile(name)
		all = append(all, &archive.BufferedFile{Name: name, Data: data})
		return err
	})
	if err != nil {
		return nil, err
	}
	return loader.LoadFiles(all)
}

// Render gives the chart's objects as YAML documents, ordered by file. They do not include the [CRDs].
func Render(o Options) ([]byte, error) {
	chart, err := load()
	if err != nil {
		return nil, fmt.Errorf("load the chart: %w", err)
	}
	chart.Templates = slices.DeleteFunc(chart.Templates, func(f *common.File) bool { return f.Name == crdTemplate })
	if o.Version != "" {
		chart.Metadata.AppVersion = o.Version
	}
	chart.Metadata.Annotations = map[string]string{installation.RegistryAnnotation: version.Registry()}
	capabilities := common.DefaultCapabilities.Copy()
	if o.Kubernetes != "" {
		version, err := common.ParseKubeVersion(o.Kubernetes)
		if err != nil {
			return nil, fmt.Errorf("parse the Kubernetes version: %w", err)
		}
		capabilities.KubeVersion = *version
	}
	values, err := util.ToRenderValues(chart, o.Values, common.ReleaseOptions{Name: "isthmus", Namespace: Namespace, IsInstall: true, Revision: 1}, capabilities)
	if err != nil {
		return nil, invalidValues(err)
	}
	rendered, err := engine.Render(chart, values)
	if err != nil {
		return nil, fmt.Errorf("render the chart: %w", err)
	}
	var out strings.Builder
	for _, name := range slices.Sorted(maps.Keys(rendered)) {
		if path.Ext(name) == ".yaml" && strings.TrimSpace(rendered[name]) != "" {
			fmt.Fprintf(&out, "---\n# %s\n%s\n", strings.TrimPrefix(name, "isthmus/"), strings.TrimSpace(rendered[name]))
		}
	}
	return []byte(out.String()), nil
}

// Set changes values as helm --set does: a.b=c,d[0]=e.
func Set(values map[string]any, assignments string) error {
	return strvals.ParseInto(assignments, values)
}

// Merge puts more values over those that are there, as another file of helm's does.
func Merge(values, more map[string]any) {
	for name, value := range more {
		if below, ok := values[name].(map[string]any); ok {
			if above, ok := value.(map[string]any); ok {
				Merge(below, above)
				continue
			}
		}
		values[name] = value
	}
}

// Rendered are the chart's objects as YAML documents, with values of files and single ones of the form a.b=c.
func Rendered(files, set []string) ([]byte, error) {
	values := map[string]any{}
	if err := AddValues(values, files, set); err != nil {
		return nil, err
	}
	return Render(Options{Version: version.String(), Values: values})
}

// maxValues limits a values file, in bytes. The cluster stores the values in one object, which holds far less.
const maxValues = 4 << 20

func readValuesFile(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, maxValues+1))
	if len(text) > maxValues {
		return nil, hint.Wrap(fmt.Errorf("%s is larger than %d MiB", path, maxValues>>20), "specify a YAML file with Helm values")
	}
	return text, err
}

// AddValues merges values files, and then --set arguments, into values.
func AddValues(values map[string]any, files, set []string) error {
	for _, file := range files {
		text, err := readValuesFile(file)
		if err != nil {
			return hint.Code(fmt.Errorf("read values: %w", err), exit.CodeUsage)
		}
		more, err := parseValues(text)
		if err != nil {
			return hint.Code(fmt.Errorf("read values %s: %w", file, err), exit.CodeUsage)
		}
		Merge(values, more)
	}
	for _, one := range set {
		if err := Set(values, one); err != nil {
			return hint.Code(fmt.Errorf("--set %s: %w", one, err), exit.CodeUsage)
		}
	}
	tags := proxyTags(values)
	for namespace, tag := range tags {
		if number, ok := tag.(int64); ok { // from --set, which loses no digit
			tags[namespace] = fmt.Sprint(number)
		}
	}
	return nil
}
