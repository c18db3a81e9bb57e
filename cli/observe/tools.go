package observe

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/deploy"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/internal/yamlstream"
)

// prometheusAddress is where isthmus observe serve answers if it is told the port that a Prometheus has.
const prometheusAddress = "http://127.0.0.1:9090"

// toolFileDoc is one file for another program, in JSON.
type toolFileDoc struct {
	Name    string `json:"name"`
	Content any    `json:"content"`
}

// newObserveTool prints what another program is to be told, so that it finds this mesh.
func newObserveTool(g *command.Globals, tool deploy.Tool) *cobra.Command {
	var address, out string
	c := &cobra.Command{
		Use:   tool.Name,
		Short: "Print the " + tool.Title + " configuration for this mesh",
		Long: `Prints the configuration files that ` + tool.Title + ` needs to show this mesh, as YAML documents.
--out writes them to a directory instead, and overwrites only files with "isthmus" in their name.

By default, the files point to the address that 'isthmus observe serve --port 9090' listens on. Use
--url to set another address.`,
		Example: "  isthmus observe " + tool.Name + " -o yaml --url http://metrics.example.com",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cluster := ""
			if tool.Name == "prometheus" || tool.Name == "kiali" { // their configuration names the cluster
				if err := command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
					status, err := cp.Federation.Status(ctx, &adminpb.StatusRequest{})
					cluster = status.GetCluster()
					return err
				}); err != nil && tool.Name == "kiali" {
					g.Printer.Progressf("warning: set kubernetes_config.cluster_name to the cluster's name in the federation: %v", err)
				} else if err != nil {
					return err
				}
			}
			source, err := deploy.ParseSource(address, cluster)
			if err != nil {
				return exit.Usagef("--url: %v", err)
			}
			source.KubeconfigCluster = g.KubeconfigCluster()
			folder := tool.Folder
			if out != "" {
				if folder, err = filepath.Abs(out); err != nil {
					return fmt.Errorf("--out: %w", err)
				}
			}
			files, err := tool.Files(source, folder)
			if err != nil {
				return err
			}
			if out != "" {
				return writeFiles(&g.Printer, folder, files)
			}
			return printFiles(&g.Printer, files)
		},
	}
	c.Flags().StringVar(&address, "url", prometheusAddress, "URL at which the tool reaches this control plane's API")
	c.Flags().StringVar(&out, "out", "", "directory to write the files to, instead of printing them")
	return c
}

// printFiles prints them in the form in which the program reads them, but for -o json and -o name.
func printFiles(p *terminal.Printer, files []deploy.File) error {
	doc, names := terminal.NewList("FileList", []toolFileDoc{}), []string(nil)
	for i, f := range files {
		switch p.Format {
		case terminal.JSON:
			item := toolFileDoc{Name: f.Name}
			if err := yamlstream.Unmarshal([]byte(f.Text), &item.Content); err != nil {
				return fmt.Errorf("read %s: %w", f.Name, err)
			}
			doc.Items = append(doc.Items, item)
		case terminal.Name:
			names = append(names, f.Name)
		default:
			if i > 0 {
				p.Printf("---\n")
			}
			p.Printf("# %s\n%s", f.Name, f.Text)
		}
	}
	if p.Format != terminal.JSON && p.Format != terminal.Name {
		return nil
	}
	return p.Print(terminal.View{Doc: doc, Names: names})
}

// writeFiles writes files below a folder. Ours have our name: others are not written over.
func writeFiles(p *terminal.Printer, folder string, files []deploy.File) error {
	for _, f := range files {
		name, how := filepath.Join(folder, f.Name), os.O_TRUNC
		if !strings.Contains(f.Name, "isthmus") {
			how = os.O_EXCL
		}
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			return fmt.Errorf("write %s: %w", name, err)
		}
		file, err := os.OpenFile(name, os.O_CREATE|os.O_WRONLY|how, 0o644)
		if errors.Is(err, fs.ErrExist) {
			p.Progressf("%s already exists; run without --out and merge the output into it", name)
			continue
		} else if err != nil {
			return hint.Wrap(fmt.Errorf("write %s: %w", name, err), "choose a writable directory with --out")
		}
		_, err = file.WriteString(f.Text)
		if err = errors.Join(err, file.Close()); err != nil {
			return fmt.Errorf("write %s: %w", name, err)
		}
		p.Printf("%s\n", name)
	}
	return nil
}
