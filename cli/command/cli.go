package command

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/scope"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// This file runs a tree of cobra commands in the way that all `isthmus` commands share: it parses the global flags, connects to the
// control plane that they select, and prints an error with its hint and code (internal/hint), once. Results go through
// internal/terminal, and exit codes are those of internal/exit.
//
// It defines no command. Commands get the flags and the streams from the [Globals] that they are built with.

// Config is what the program around the command line provides.
type Config struct {
	In       io.Reader
	Out, Err io.Writer
	// Env reads the environment (os.Getenv).
	Env func(string) string
	// Locate finds the admin socket of a cluster of the demo in dir; "" is the demo's default folder. An error without
	// a code exits as "control plane unreachable".
	Locate func(dir, cluster string) (socket string, err error)
	// DefaultSocket is tried when neither a cluster nor a socket was named; "" is /run/isthmus/admin.sock.
	DefaultSocket string
	// Tunnel opens the Kubernetes cluster that --context and --kubeconfig select.
	Tunnel func(Kubernetes) (Tunnel, error)
	// CurrentContext returns the kubeconfig's current context, or "". If it is nil, as in tests, no command falls back to one.
	CurrentContext func() string
	// KubeconfigCluster returns the name that the kubeconfig gives a context's cluster, or "". It may be nil.
	KubeconfigCluster func(Kubernetes) string
}

// Globals are the flags every command has, and the streams it may use. The values are set when a command runs.
type Globals struct {
	Cluster       string        // --cluster: by name, in a demo
	Dir           string        // --dir or ISTHMUS_DEMO_DIR: the demo's folder; "" is the default one
	Admin         string        // --admin: the socket itself
	Credential    string        // --credential: the file that names and opens a control plane on another machine
	Kubernetes    Kubernetes    // --context, --kubeconfig: the cluster of Kubernetes whose control plane is meant
	Namespace     string        // -n; "" was not given
	AllNamespaces bool          // -A
	Timeout       time.Duration // --timeout, of one command against a control plane
	At            time.Time     // --at, of a command that is [Globals.Dated]; zero means now

	IstioNamespaces []string // --istio-namespace, of a command that [Globals.ReadsIstio]

	Printer terminal.Printer // for results and progress, in the format of -o
	In      io.Reader
	Env     func(string) string

	config      Config
	format      string
	interrupted <-chan struct{} // closed by the first signal

	dirByFlag      bool
	contextIsDemo  bool          // --context has set Cluster
	defaultContext func() string // evaluated once, at its first use

	inputs  [][]byte // the files that were read
	ballast []byte   // see ballastPerByte

	mentioned []string    // words of the arguments and files that may be namespaces
	team      scope.Scope // empty unless the user has only namespace permissions
}

// Run runs the command line and returns the exit code; it has then printed the error, if any. ctx is cancelled by the
// signals that end the program. build returns the root command, to which Run adds the global flags.
func Run(ctx context.Context, config Config, build func(*Globals) *cobra.Command, args []string) int {
	if config.DefaultSocket == "" {
		config.DefaultSocket = "/run/isthmus/admin.sock"
	}
	g := &Globals{config: config, interrupted: ctx.Done(), In: config.In, Env: config.Env, Printer: terminal.Printer{Out: config.Out, Err: config.Err}}
	root := build(g)
	root.SilenceErrors, root.SilenceUsage = true, true
	g.addFlags(root)
	started := new(bool)
	prepare(root, g, started)
	root.SetArgs(args)
	root.SetIn(config.In)
	root.SetOut(config.Out)
	root.SetErr(config.Err)
	command, err := root.ExecuteContextC(ctx)
	if err != nil && !*started && hint.CodeOf(err) == "" {
		err = hint.Code(err, exit.CodeUsage) // the flags or the command itself were refused: nothing has run
	}
	number, code, quiet := exit.Of(err)
	if hint.Of(err) == "" {
		err = hint.Wrap(err, Advice(number, command))
	}
	if err != nil && !quiet {
		printError(config.Err, err, code, wantsJSON(args))
	}
	return number
}

// Advice is the hint for an error that came with none.
func Advice(number int, command *cobra.Command) string {
	switch number {
	case exit.Usage:
		return "see " + command.CommandPath() + " --help"
	case exit.Timeout:
		return "try again with a longer --timeout, or run 'isthmus check'"
	case exit.Unreachable:
		return "check that the control plane is running: isthmus check"
	case exit.NotAllowed:
		return "run this with sudo, or as the user who started the control plane"
	}
	return ""
}

// prepare makes every command below c of the same manner: a command that only groups others wants one of them, and
// what goes wrong before a command's own code runs is wrong usage (started stays false).
func prepare(c *cobra.Command, g *Globals, started *bool) {
	for _, child := range c.Commands() {
		prepare(child, g, started)
	}
	if !c.Runnable() && c.HasParent() {
		c.Args = cobra.ArbitraryArgs
		c.RunE = func(c *cobra.Command, args []string) error {
			if len(args) > 0 {
				return exit.Usagef("unknown command %q for %q", args[0], c.CommandPath())
			}
			return exit.Usagef("%s needs a command: %s", c.CommandPath(), strings.Join(names(c), ", "))
		}
	}
	if run := c.Run; run != nil && c.RunE == nil {
		c.Run = nil
		c.RunE = func(c *cobra.Command, args []string) error { run(c, args); return nil }
	}
	if run := c.RunE; run != nil {
		c.RunE = func(c *cobra.Command, args []string) error {
			if err := g.Complete(); err != nil {
				return err
			}
			*started = true
			g.mentionArguments(c, args)
			return run(c, args)
		}
	}
}

// names lists the commands below c that a person may see.
func names(c *cobra.Command) []string {
	var visible []string
	for _, child := range c.Commands() {
		if child.IsAvailableCommand() {
			visible = append(visible, child.Name())
		}
	}
	return visible
}

func (g *Globals) addFlags(root *cobra.Command) {
	flags := root.PersistentFlags()
	flags.StringVar(&g.Cluster, "cluster", "", "demo cluster to use (env ISTHMUS_CLUSTER)")
	flags.StringVar(&g.Dir, "dir", "", "demo directory (env ISTHMUS_DEMO_DIR; default: in the user's state directory)")
	flags.StringVar(&g.Admin, "admin", "", "path of a control plane's admin socket (env ISTHMUS_ADMIN)")
	flags.StringVar(&g.Credential, "credential", "", "credential file of a control plane on another machine (env ISTHMUS_CREDENTIAL)")
	flags.StringVar(&g.Kubernetes.Context, "context", "", "kubeconfig context to use, or else a demo cluster (default: the current context)")
	flags.StringVar(&g.Kubernetes.Kubeconfig, "kubeconfig", "", "kubeconfig file (default: KUBECONFIG, else ~/.kube/config)")
	Must(root.MarkPersistentFlagFilename("kubeconfig"))
	flags.StringVarP(&g.Namespace, "namespace", "n", "", "namespace to use")
	flags.BoolVarP(&g.AllNamespaces, "all-namespaces", "A", false, "use all namespaces")
	flags.StringVarP(&g.format, "output", "o", "", "output format: "+strings.Join(terminal.Formats, ", ")+" (default table)")
	flags.DurationVar(&g.Timeout, "timeout", 30*time.Second, "maximum time to wait for the command")
	Must(root.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(terminal.Formats, cobra.ShellCompDirectiveNoFileComp)))
}

// Dated gives a command the flag --at: what it shows is how it was then.
func (g *Globals) Dated(c *cobra.Command) *cobra.Command {
	var at string
	c.Flags().StringVar(&at, "at", "", "show the state at a time in the past hour: 10m (ago) or 2006-01-02T15:04:05Z")
	c.PreRunE = func(c *cobra.Command, _ []string) error {
		if watch := c.Flags().Lookup("watch"); at != "" && watch != nil && watch.Changed {
			return exit.Usagef("--watch and --at cannot be used together")
		}
		var err error
		g.At, err = adminrpc.ParseAsOf(at, time.Now())
		return hint.Code(err, exit.CodeUsage)
	}
	return c
}

// Patience is --timeout, or a time of the command's own where that was not given.
func (g *Globals) Patience(c *cobra.Command, own time.Duration) time.Duration {
	if c.Flags().Changed("timeout") {
		return g.Timeout
	}
	return own
}

// Complete fills in what the flags left open, from the environment.
func (g *Globals) Complete() error {
	format, err := terminal.ParseFormat(g.format)
	if err != nil {
		return err
	}
	g.Printer.Format = format
	g.Printer.Color = terminal.WantsColor(g.Printer.Out, g.Env)
	if g.defaultContext == nil {
		g.dirByFlag, g.defaultContext = g.Dir != "", sync.OnceValue(g.findDefaultContext)
	}
	if g.Dir == "" {
		g.Dir = g.Env("ISTHMUS_DEMO_DIR")
	}
	if g.Timeout <= 0 {
		return exit.Usagef("--timeout %v must be positive", g.Timeout)
	}
	if g.Credential != "" && (g.Admin != "" || g.Cluster != "" || g.KubernetesByFlag()) {
		return exit.Usagef("--credential cannot be combined with --context, --kubeconfig, --admin or --cluster")
	}
	if g.AllNamespaces && g.Namespace != "" {
		return exit.Usagef("-A and -n %s cannot be used together", g.Namespace)
	}
	g.selectDemoByContext()
	return nil
}

// NamespaceOrDefault is the namespace of objects that name none.
func (g *Globals) NamespaceOrDefault() string {
	if g.Namespace == "" {
		return "default"
	}
	return g.Namespace
}

// wantsJSON finds -o json among the arguments, which may be as wrong as they like.
func wantsJSON(args []string) bool {
	for i, arg := range args {
		switch arg {
		case "--":
			return false
		case "-ojson", "-o=json", "--output=json":
			return true
		case "-o", "--output":
			if i+1 < len(args) && args[i+1] == "json" {
				return true
			}
		}
	}
	return false
}

// errorDoc is the last line of stderr when a command with -o json fails.
type errorDoc struct {
	Error struct {
		Code    string `json:"code"`
		Message string `json:"message"`
		Hint    string `json:"hint"`
	} `json:"error"`
}

func printError(w io.Writer, err error, code string, asJSON bool) {
	if asJSON {
		var doc errorDoc
		doc.Error.Code, doc.Error.Message, doc.Error.Hint = code, err.Error(), hint.Of(err)
		encoder := json.NewEncoder(w)
		encoder.SetEscapeHTML(false)
		if encoder.Encode(doc) == nil {
			return
		}
	}
	fmt.Fprintf(w, "isthmus: error: %s\n", terminal.Clean(err.Error()))
	if fix := hint.Of(err); fix != "" {
		fmt.Fprintf(w, "isthmus: hint: %s\n", terminal.Clean(fix))
	}
}

// Must panics on an error that only a mistake in the definition of a command can cause.
func Must(err error) {
	if err != nil {
		panic(err)
	}
}
