package demo

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/demo/host"
	"isthmus.dev/isthmus/demo/topology"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// format is the value of the root's -o.
func format(cmd *cobra.Command) (terminal.Format, error) {
	text := ""
	if f := cmd.Flag("output"); f != nil {
		text = f.Value.String()
	}
	f, err := terminal.ParseFormat(text)
	if err == nil && f != terminal.Table && f != terminal.JSON {
		err = exit.Usagef("-o %s: demo commands support only table and json", text)
	}
	return f, err
}

// show prints a document on standard output in the asked format.
func show(cmd *cobra.Command, f terminal.Format, doc any, text func(io.Writer)) error {
	p := terminal.Printer{Out: cmd.OutOrStdout(), Err: cmd.ErrOrStderr(), Format: f}
	return p.Print(terminal.View{Doc: doc, Text: func(p *terminal.Printer) { text(p.Out) }})
}

// interruptible ends with the command's context or on the signals that end programs.
func interruptible(cmd *cobra.Command) (context.Context, context.CancelFunc) {
	return signal.NotifyContext(cmd.Context(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
}

type upFlags struct {
	detach, noApp, noJoin, once, egress bool
	clusters                            int
	envoy, upstream                     string
	collector, collectorCA              string
}

func upCommand(cfg Config) *cobra.Command {
	var flags upFlags
	cmd := &cobra.Command{
		Use:   "up",
		Short: "Start the demo: a guided tour in the foreground, or in the background with --detach",
		Example: `  isthmus demo up
  isthmus demo up --detach --clusters 2`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return up(cmd, cfg, flags) },
	}
	cmd.Flags().BoolVar(&flags.detach, "detach", false, "run in the background; return when everything is ready")
	cmd.Flags().IntVar(&flags.clusters, "clusters", 3, fmt.Sprintf("number of clusters, 1 to %d", topology.MaxClusters))
	cmd.Flags().BoolVar(&flags.noApp, "no-app", false, "start only control planes and gateways, without the shop application")
	cmd.Flags().BoolVar(&flags.noJoin, "no-join", false, "do not join the other clusters to the first cluster's federation, so that you can join them yourself")
	cmd.Flags().BoolVar(&flags.egress, "egress", false, "also start an egress gateway in the first cluster")
	cmd.Flags().StringVar(&flags.envoy, "envoy", "", "path of the Envoy binary (default: $"+host.EnvoyEnv+", else the installed one, else the one on PATH)")
	cmd.Flags().StringVar(&flags.upstream, "dns-upstream", "", "IP:PORT of a DNS server for names outside the mesh (default: such names do not resolve)")
	cmd.Flags().StringVar(&flags.collector, "otlp-endpoint", "", "OTLP collector for traces and logs, as reachable from a cluster's node (default: none)")
	cmd.Flags().StringVar(&flags.collectorCA, "otlp-ca", "", "CA certificate of the collector, PEM")
	cmd.Flags().BoolVar(&flags.once, "once", false, "stop the demo after the guided tour; fail if any step failed")
	_ = cmd.Flags().MarkHidden("once") // the flag exists
	return cmd
}

func up(cmd *cobra.Command, cfg Config, flags upFlags) error {
	f, err := format(cmd)
	if err != nil {
		return err
	}
	top, err := topology.New(flags.clusters, !flags.noApp)
	if err != nil {
		return exit.Usagef("--clusters: %w", err)
	}
	h, err := home(cmd)
	if err != nil {
		return err
	}
	programs, err := cfg.Programs(flags.envoy)
	if err != nil {
		return err
	}
	if programs.Shop == "" && !flags.noApp {
		return hint.Wrap(hint.Code(errors.New("the demo application isthmus-shop is not installed"), "program_missing"), "install it in the same directory as isthmus, or add --no-app")
	}
	if programs.Upstream = flags.upstream; flags.upstream != "" {
		if _, err := netip.ParseAddrPort(flags.upstream); err != nil {
			return exit.Usagef("--dns-upstream: %w", err)
		}
	}
	programs.Collector = flags.collector
	if flags.collectorCA != "" {
		if programs.CollectorCA, err = filepath.Abs(flags.collectorCA); err != nil {
			return err
		}
	}
	ctx, stop := interruptible(cmd)
	defer stop()
	progress := func(line string) { fmt.Fprintln(cmd.ErrOrStderr(), line) }
	d, err := h.Up(ctx, host.UpConfig{
		Clusters: flags.clusters, Apps: !flags.noApp, Join: !flags.noJoin, Egress: flags.egress, Programs: programs, Progress: progress, Tied: !flags.detach,
	})
	if err != nil {
		return err
	}
	live := Live{Document: d.Document, Client: d.Client, Topology: top, Once: flags.once}
	if !flags.noApp && !flags.noJoin {
		if err := awaitAnswers(ctx, cfg, live); err != nil {
			return joinStop(err, d)
		}
		progress("every exported service is reachable from every cluster")
	}
	if flags.detach {
		if err := d.Detach(); err != nil {
			return joinStop(err, d)
		}
		return show(cmd, f, live.Document, func(w io.Writer) { summary(w, live.Document) })
	}
	if f == terminal.JSON {
		cfg.Story = nil // standard output is one document
	}
	if cfg.Story == nil {
		if err := show(cmd, f, live.Document, func(w io.Writer) { summary(w, live.Document) }); err != nil {
			return joinStop(err, d)
		}
	}
	return foreground(ctx, cmd, cfg, d, live)
}

// foreground tells the story until someone ends the demo, from here or elsewhere.
func foreground(ctx context.Context, cmd *cobra.Command, cfg Config, d *host.Demo, live Live) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		select {
		case <-d.Done():
			cancel()
		case <-ctx.Done():
		}
	}()
	var err error
	if cfg.Story != nil {
		err = cfg.Story(ctx, live)
	}
	if err == nil && !live.Once {
		<-ctx.Done()
	} else if ctx.Err() != nil {
		err = nil // the story was interrupted by its end
	}
	cancel()
	<-ended
	select {
	case <-d.Done():
		fmt.Fprintln(cmd.ErrOrStderr(), "the demo has stopped")
	default:
		fmt.Fprintln(cmd.ErrOrStderr(), "stopping the demo")
	}
	return joinStop(err, d)
}

// joinStop takes the demo down and reports the first thing that went wrong.
func joinStop(err error, d *host.Demo) error {
	stopErr := d.Stop()
	if err != nil {
		return err
	}
	return stopErr
}

func downCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "down",
		Short:   "Stop the demo and wait until all its processes have exited",
		Example: "  isthmus demo down",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			f, err := format(cmd)
			if err != nil {
				return err
			}
			h, err := home(cmd)
			if err != nil {
				return err
			}
			if err := h.Down(cmd.Context()); err != nil {
				return err
			}
			return show(cmd, f, map[string]string{"dir": h.Dir}, func(io.Writer) {})
		},
	}
}

func statusCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "status",
		Short:   "Show the demo's components and their state",
		Example: "  isthmus demo status",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			f, err := format(cmd)
			if err != nil {
				return err
			}
			c, err := client(cmd)
			if err != nil {
				return err
			}
			doc, err := c.Status(cmd.Context())
			if err != nil {
				return err
			}
			return show(cmd, f, doc, func(w io.Writer) { table(w, doc) })
		},
	}
}

func dashboardCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "dashboard",
		Short:   "Print a single-use URL for the demo's dashboard",
		Example: "  isthmus demo dashboard",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			f, err := format(cmd)
			if err != nil {
				return err
			}
			c, err := client(cmd)
			if err != nil {
				return err
			}
			url, err := c.Dashboard(cmd.Context())
			if err != nil {
				return err
			}
			return show(cmd, f, map[string]string{"url": url}, func(w io.Writer) { fmt.Fprintln(w, url) })
		},
	}
}

func logsCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "logs [CLUSTER[/COMPONENT]]",
		Short:   "Print the demo's logs, even after it has stopped",
		Example: "  isthmus demo logs east/controlplane",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			f, err := format(cmd)
			if err != nil {
				return err
			}
			h, err := home(cmd)
			if err != nil {
				return err
			}
			target := ""
			if len(args) == 1 {
				target = args[0]
			}
			files, err := h.Logs(target)
			if err != nil {
				return err
			}
			if f == terminal.JSON {
				doc, err := docOfLogs(files)
				if err != nil {
					return err
				}
				return show(cmd, f, doc, nil)
			}
			for _, f := range files {
				prefix := f.Name + ": "
				if len(files) == 1 {
					prefix = ""
				}
				if err := printLog(cmd.OutOrStdout(), f, prefix); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

// logsDoc is what logs prints with -o json.
type logsDoc struct {
	APIVersion string   `json:"apiVersion"`
	Kind       string   `json:"kind"`
	Items      []logDoc `json:"items"`
}

// logDoc is one whole log.
type logDoc struct {
	Name string `json:"name"` // CLUSTER/COMPONENT
	Path string `json:"path"`
	Text string `json:"text"`
}

func docOfLogs(files []host.LogFile) (logsDoc, error) {
	doc := logsDoc{APIVersion: "isthmus.dev/v1", Kind: "LogList", Items: []logDoc{}}
	for _, f := range files {
		text, err := os.ReadFile(f.Path)
		if err != nil {
			return doc, fmt.Errorf("read the log of %s: %w", f.Name, err)
		}
		doc.Items = append(doc.Items, logDoc{f.Name, f.Path, string(text)})
	}
	return doc, nil
}

func printLog(w io.Writer, f host.LogFile, prefix string) error {
	in, err := os.Open(f.Path)
	if err != nil {
		return fmt.Errorf("read the log of %s: %w", f.Name, err)
	}
	defer in.Close()
	if prefix == "" {
		_, err := io.Copy(w, in)
		return err
	}
	lines := bufio.NewReader(in)
	for {
		line, err := lines.ReadString('\n')
		if line != "" {
			if line[len(line)-1] != '\n' {
				line += "\n"
			}
			if _, err := io.WriteString(w, prefix+line); err != nil {
				return err
			}
		}
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read the log of %s: %w", f.Name, err)
		}
	}
}

func faultCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "fault",
		Short:   "Inject a failure into the demo, or undo it",
		Example: "  isthmus demo fault kill west",
	}
	const component = "COMPONENT is a name from 'isthmus demo status', or apps for all of the cluster's applications."
	for _, v := range []struct{ action, use, short, long string }{
		{control.Kill, "CLUSTER[/COMPONENT]", "Kill processes to simulate a crash; they stay down until restored", component},
		{control.Freeze, "CLUSTER[/COMPONENT]", "Suspend processes to simulate a hang; connections stay open", component},
		{control.Restart, "CLUSTER[/COMPONENT]", "Stop processes gracefully, one at a time, and wait until each is ready again", component},
		{control.Cut, "CLUSTER", "Drop all packets between a cluster and the others", ""},
		{control.Restore, "CLUSTER[/COMPONENT]", "Undo all faults and wait until everything is ready", component},
	} {
		cmd.AddCommand(&cobra.Command{
			Use: v.action + " " + v.use, Short: v.short, Long: v.short + ".\n\n" + v.long, Args: cobra.ExactArgs(1),
			Example: "  isthmus demo fault " + v.action + " west",
			RunE: func(cmd *cobra.Command, args []string) error {
				f, err := format(cmd)
				if err != nil {
					return err
				}
				if _, err := topology.ParseTarget(args[0]); err != nil {
					return exit.Usagef("%w", err)
				}
				c, err := client(cmd)
				if err != nil {
					return err
				}
				ctx, stop := interruptible(cmd)
				defer stop()
				if err := c.Fault(ctx, v.action, args[0]); err != nil {
					return err
				}
				return show(cmd, f, map[string]string{"action": v.action, "target": args[0]}, func(io.Writer) {})
			},
		})
	}
	return cmd
}

func probeCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "probe",
		Short:   "Check that this system can run the demo",
		Example: "  isthmus demo probe",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			f, err := format(cmd)
			if err != nil {
				return err
			}
			if err := host.Probe(cmd.Context()); err != nil {
				return err
			}
			return show(cmd, f, map[string]bool{"ok": true}, func(w io.Writer) {
				fmt.Fprintln(w, "this system can run the demo")
			})
		},
	}
}

// insideCommand is how this program becomes the first process of the tree. Its
// name is host.InsideArgs.
func insideCommand(cfg Config) *cobra.Command {
	return &cobra.Command{
		Use:    host.InsideArgs[len(host.InsideArgs)-1],
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE:   func(*cobra.Command, []string) error { return host.Inside(cfg.Registrar) },
	}
}

// summary is what a person needs first.
func summary(w io.Writer, doc control.Document) {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "CLUSTER\tROLE\tREGION\tGATEWAY\tJOIN\tCOMPONENTS")
	for _, c := range doc.Clusters {
		join := "-"
		if c.Join != nil {
			join = fmt.Sprintf("%.0f ms", c.Join.TotalMs)
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%d\n", c.Name, c.Role, c.Region, c.Gateway, join, len(c.Components))
	}
	t.Flush()
	if doc.Dashboard != nil {
		fmt.Fprintf(w, "\ndashboard: %s\n", *doc.Dashboard)
	}
}

func table(w io.Writer, doc control.Document) {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "COMPONENT\tKIND\tSTATE\tPID")
	for _, c := range doc.Clusters {
		for _, co := range c.Components {
			pid := "-"
			if co.PID != 0 {
				pid = fmt.Sprint(co.PID)
			}
			fmt.Fprintf(t, "%s/%s\t%s\t%s\t%s\n", c.Name, co.Name, co.Kind, co.State, pid)
		}
	}
	t.Flush()
}
