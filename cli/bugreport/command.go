// Package bugreport implements `isthmus bug-report`, which writes one archive of versions, checks, logs and configuration.
//
// Each source names what it collects, and none reads a Secret, a data directory, an enrollment or a credential file.
// Everything stays in memory until a Redactor has processed it. A source that fails leaves a line in errors.txt.
package bugreport

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// defaultTimeout limits the collection.
const defaultTimeout = 2 * time.Minute

// Config names the sources of a report. A source that is not set is omitted.
type Config struct {
	// Run runs another isthmus command and returns its exit code.
	Run func(ctx context.Context, args []string, stdout, stderr io.Writer) int
	// Kubernetes opens an API server.
	Kubernetes func(command.Kubernetes) (APIServer, error)
	// DemoLogs returns the paths of a demo's logs by their names, which are CLUSTER/COMPONENT or COMPONENT.
	DemoLogs func(dir, cluster string) (map[string]string, error)
	// Root is the directory below which the Linux package's files are, normally "/".
	Root string
}

// reportDoc is what bug-report prints with -o json.
type reportDoc struct {
	Path   string `json:"path"`
	Files  int    `json:"files"`
	Errors int    `json:"errors"`
}

// Command returns `isthmus bug-report`.
func Command(g *command.Globals, config Config) *cobra.Command {
	var file string
	var proxies int
	c := &cobra.Command{
		Use:   "bug-report",
		Short: "Save versions, checks, logs and configuration in one archive",
		Long: `Writes a .tar.gz file that only you can read, and prints its path. On a plain machine, run it with sudo.
It works without a control plane: errors.txt in the archive lists what could not be collected.
It collects for at most 2 minutes or --timeout, and at most 64 MiB, with the last 1 MiB of each log.

It reads no Secrets, keys or credential files. It removes the values of headers, environment variables and
unknown annotations, and whatever looks like a key or a token. Names and addresses remain.`,
		Example: "  isthmus --context east bug-report -n shop\n  sudo isthmus bug-report --file report.tar.gz",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if proxies < 0 {
				return exit.Usagef("--proxies must not be negative")
			}
			name := "isthmus-bug-report-" + time.Now().UTC().Format("20060102-150405")
			path, err := writablePath(cmp.Or(file, name+".tar.gz"))
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(c.Context(), g.Patience(c, defaultTimeout))
			defer cancel()
			r := &report{config: config, namespace: g.Namespace, proxies: proxies}
			r.collect(ctx, g)
			if err := c.Context().Err(); err != nil {
				return err
			}
			return save(&g.Printer, r, name, path)
		},
	}
	c.Flags().StringVar(&file, "file", "", "archive to write, or - for stdout (default isthmus-bug-report-TIME.tar.gz)")
	c.Flags().IntVar(&proxies, "proxies", 10, "number of proxies to include, failing ones first; -n selects their namespace")
	return c
}

// writablePath returns a file's absolute path. It fails before the collection if the file cannot be written.
func writablePath(file string) (string, error) {
	if file == "-" {
		return file, nil
	}
	path, err := filepath.Abs(file)
	if err != nil {
		return "", unwritable(err)
	}
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() {
		return "", unwritable(fmt.Errorf("%s exists and is not a regular file", path))
	}
	trial, err := os.CreateTemp(filepath.Dir(path), ".isthmus-")
	if err != nil {
		return "", unwritable(err)
	}
	_ = trial.Close() // it is empty
	return path, os.Remove(trial.Name())
}

func unwritable(err error) error {
	return hint.Wrap(hint.Code(fmt.Errorf("write the report: %w", err), "unwritable_file"), "choose another path with --file")
}

func save(p *terminal.Printer, r *report, name, path string) error {
	var archive bytes.Buffer
	files, err := r.write(&archive, name)
	if err == nil {
		err = command.WritePrivate(p, path, archive.Bytes())
	}
	if err != nil {
		return unwritable(err)
	}
	if len(r.failures) > 0 {
		p.Progressf("%s could not be collected; see errors.txt in the archive", terminal.Count(len(r.failures), "item"))
	}
	p.Progressf("the archive contains names, addresses and logs; review it before you share it")
	if path == "-" {
		return nil
	}
	doc := reportDoc{Path: path, Files: files, Errors: len(r.failures)}
	return p.Print(terminal.View{Doc: doc, Names: []string{path}, Text: func(p *terminal.Printer) { p.Printf("%s\n", path) }})
}

// collect runs the sources that fit the selected cluster and this machine. The proxies' configuration is the largest part,
// so it comes last.
func (r *report) collect(ctx context.Context, g *command.Globals) {
	r.run(ctx, r.command("version.json", nil, "version --client -o json"))
	cluster, socket := g.Selected()
	onMachine := cluster == "" && !g.KubernetesByFlag() && r.hasPackage()
	planes := []controlPlane{{dir: "cluster", flags: selection(g)}}

	var demoLogs map[string]string
	noOtherChoice := socket == "" && g.CredentialFile() == "" && !g.InKubernetes() && (!onMachine || g.Dir != "")
	if r.config.DemoLogs != nil && !g.KubernetesByFlag() && (cluster != "" || noOtherChoice) {
		var err error
		demoLogs, err = r.config.DemoLogs(g.Dir, cluster)
		if err != nil {
			r.fail("demo", err)
		} else {
			planes = demoPlanes(g.Dir, demoLogs)
		}
	}

	var details []item
	for _, plane := range planes {
		details = append(details, r.collectControlPlane(ctx, plane)...)
	}
	if g.InKubernetes() && r.config.Kubernetes != nil {
		at := g.Kubernetes
		at.Context = cmp.Or(at.Context, g.DefaultContext())
		r.collectKubernetes(ctx, at)
	}
	if onMachine {
		r.collectMachine(ctx)
	}
	if len(demoLogs) > 0 {
		r.collectDemo(ctx, g.Dir, demoLogs)
	}
	r.run(ctx, details...)
	for _, variable := range os.Environ() { // they are not collected, but a log may repeat one
		if name, value, _ := strings.Cut(variable, "="); strings.Contains(name, "TOKEN") || strings.HasSuffix(name, "_HEADERS") {
			r.redactor.Variable(name, value)
		}
	}
}

// selection returns the flags that select the same control plane for another command.
func selection(g *command.Globals) []string {
	var flags []string
	kubeContext := ""
	if g.InKubernetes() {
		kubeContext = cmp.Or(g.Kubernetes.Context, g.DefaultContext())
	}
	for flag, value := range map[string]string{
		"--cluster": g.Cluster, "--admin": g.Admin, "--credential": g.Credential,
		"--context": kubeContext, "--kubeconfig": g.Kubernetes.Kubeconfig,
	} {
		if value != "" {
			flags = append(flags, flag+"="+value)
		}
	}
	if g.Cluster != "" {
		flags = append(flags, "--dir="+g.Dir)
	}
	return flags
}
