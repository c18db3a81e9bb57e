package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sort"
	"strings"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/admin"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/output"
)

// findingDoc is one finding in JSON.
type findingDoc struct {
	Code    string `json:"code"`
	Level   string `json:"level"`
	Object  string `json:"object"`
	Path    string `json:"path"`
	File    string `json:"file"`
	Line    int32  `json:"line"`
	Message string `json:"message"`
	Fix     string `json:"fix"`
}

// applyDoc is what apply and analyze print with -o json.
type applyDoc struct {
	Findings []findingDoc `json:"findings"`
	Applied  bool         `json:"applied"`
	Objects  []appliedDoc `json:"objects"`
}

// appliedDoc is what became of one object.
type appliedDoc struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Namespace  string `json:"namespace"`
	Name       string `json:"name"`
	Outcome    string `json:"outcome"` // created, configured, unchanged
	Version    int64  `json:"version"`
}

func newApply(g *Globals) *cobra.Command {
	var files []string
	var dryRun bool
	c := &cobra.Command{
		Use:   "apply -f FILE",
		Short: "Apply configuration from files",
		Long: `Applies the YAML or JSON documents of all files as one change. If any document has an error, nothing
is applied (exit code 79). Warnings are printed and do not block the change. FILE may be a directory
(*.yaml, *.yml, *.json) or - for stdin.

Output from kubectl and Helm is accepted. Lists are expanded and server-set fields are dropped.
Kinds that do not configure the mesh, such as Deployments, are skipped with a warning.

If a document sets metadata.resourceVersion, it is applied only if the stored resource still has
that version. Otherwise the command fails with exit code 1 and the error code "conflict". A document
without that field replaces the stored resource.`,
		Example: `  isthmus --context west apply -f canary.yaml
  cat canary.yaml | isthmus --context west apply --dry-run -f -`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			request, err := g.applyRequest(files, dryRun)
			if err != nil {
				return err
			}
			return g.with(c.Context(), func(ctx context.Context, cp client) error {
				response, err := cp.config.Apply(ctx, request)
				if err != nil {
					return err
				}
				return g.printApplied(response, dryRun)
			})
		},
	}
	c.Flags().StringArrayVarP(&files, "filename", "f", nil, "file or directory, - for stdin; repeatable")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "validate only; change nothing")
	must(c.MarkFlagRequired("filename"))
	return c
}

// maxInput bounds the files of one apply, in bytes: a control plane takes requests of 8 MiB.
const maxInput = 7 << 20

// applyRequest reads all files before anything is sent.
func (g *Globals) applyRequest(paths []string, dryRun bool) (*admin.ApplyRequest, error) {
	request, total := &admin.ApplyRequest{DefaultNamespace: g.namespace(), DryRun: dryRun}, 0
	for _, path := range paths {
		files, err := expand(path)
		if err != nil {
			return nil, err
		}
		for _, name := range files {
			raw, err := g.Read(name)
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

// Read reads a file of configuration, or standard input for "-". Of one that is too large it gives no more than a byte above
// [config.MaxBytes].
func (g *Globals) Read(name string) ([]byte, error) {
	if name == "-" {
		raw, err := readBounded(g.In)
		if err != nil {
			return nil, fmt.Errorf("read standard input: %w", err)
		}
		return raw, nil
	}
	file, err := os.Open(name)
	if err != nil {
		return nil, hint.Code(fmt.Errorf("read configuration: %w", err), "unreadable_file")
	}
	defer file.Close()
	raw, err := readBounded(file)
	if err != nil {
		return nil, hint.Code(fmt.Errorf("read configuration: %w", err), "unreadable_file")
	}
	return raw, nil
}

// readBounded reads no more of a file than shows that it is too large: what reads it says so, and which other files are wrong.
func readBounded(r io.Reader) ([]byte, error) {
	return io.ReadAll(io.LimitReader(r, config.MaxBytes+1))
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

func (g *Globals) printApplied(response *admin.ApplyResponse, dryRun bool) error {
	doc := docOfApply(response)
	names := make([]string, 0, len(doc.Objects))
	for _, object := range doc.Objects {
		names = append(names, resourceName(object.APIVersion, object.Kind, object.Name))
	}
	refused := errorsIn(doc.Findings)
	if !doc.Applied && refused == 0 && !dryRun {
		refused = 1 // the control plane refused without saying why: still not applied
	}
	err := g.Printer.Print(output.View{Doc: doc, Names: names, Text: func(p *output.Printer) {
		printFindings(p, p.Progressf, doc.Findings)
		if refused > 0 {
			return
		}
		for i, object := range doc.Objects {
			suffix := ""
			if dryRun {
				suffix = " (dry run)"
			}
			p.Printf("%s %s%s\n", names[i], object.Outcome, suffix)
		}
		if len(doc.Objects) == 0 {
			p.Progressf("nothing to apply: the files contain no mesh configuration")
		}
	}})
	if err != nil || refused == 0 {
		return err
	}
	return refusal("nothing was applied: " + count(refused, "error"))
}

func docOfApply(response *admin.ApplyResponse) applyDoc {
	doc := applyDoc{Findings: docOfFindings(response.GetFindings()), Applied: response.GetApplied(), Objects: []appliedDoc{}}
	for i, o := range response.GetObjects() {
		outcome := ""
		if i < len(response.GetOutcomes()) {
			outcome = response.GetOutcomes()[i]
		}
		doc.Objects = append(doc.Objects, appliedDoc{o.GetApiVersion(), o.GetKind(), o.GetNamespace(), o.GetName(), outcome, o.GetVersion()})
	}
	return doc
}

func docOfFindings(findings []*admin.Finding) []findingDoc {
	out := make([]findingDoc, 0, len(findings))
	for _, f := range findings {
		out = append(out, findingDoc{Code: f.GetCode(), Level: f.GetLevel(), Object: f.GetObject(), Path: f.GetPath(),
			File: f.GetFile(), Line: f.GetLine(), Message: f.GetMessage(), Fix: f.GetFix()})
	}
	return out
}

// printFindings prints "file:line: level CODE Kind ns/name path: message" and the fix below it.
func printFindings(p *output.Printer, line func(string, ...any), findings []findingDoc) {
	colors := map[string]output.Color{"error": output.Red, "warning": output.Yellow}
	for _, f := range findings {
		where := f.File
		if f.Line > 0 {
			where = fmt.Sprintf("%s:%d", f.File, f.Line)
		}
		subject := strings.TrimSpace(f.Object + " " + f.Path)
		line("%s", strings.TrimLeft(fmt.Sprintf("%s: %s %s %s: %s", output.Clean(where), p.Paint(colors[f.Level], f.Level), f.Code, output.Clean(subject), output.Clean(f.Message)), ": "))
		if f.Fix != "" {
			line("    fix: %s", output.Clean(f.Fix))
		}
	}
}

func errorsIn(findings []findingDoc) int {
	n := 0
	for _, finding := range findings {
		if finding.Level == "error" {
			n++
		}
	}
	return n
}

// refusal is the error behind exit code 79.
func refusal(message string) error {
	return hint.Wrap(hint.Code(errors.New(message), exit.CodeFindings), "fix the findings above and try again; nothing was changed")
}

// count writes "1 error", "2 errors".
func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
