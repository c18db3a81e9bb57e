package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/settings"
)

// ServiceDrainCommands returns `isthmus service drain` and `undrain`, which run as those of a cluster do.
func ServiceDrainCommands(g *command.Globals) []*cobra.Command {
	var yes bool
	run := func(drained bool) func(*cobra.Command, []string) error {
		return func(c *cobra.Command, args []string) error {
			if g.AllNamespaces {
				return exit.Usagef("-A cannot be used with a name; specify the namespace of %s with -n", args[0])
			}
			d := &drainer{g: g, drained: drained, service: mesh.ServiceName{Namespace: g.NamespaceOrDefault(), Name: args[0]}}
			defer d.disconnect()
			if drained {
				if err := d.confirm(c.Context(), yes); err != nil {
					return err
				}
			}
			return d.run(c.Context(), g.Patience(c, drainPatience))
		}
	}
	drain := &cobra.Command{
		Use:   "drain NAME",
		Short: "Move a service's traffic away from this cluster",
		Long: `Does for one exported service what 'isthmus cluster drain' does for all. It sets the annotation
isthmus.dev/drain on the ServiceExport, which you can also declare in Git.

The command changes nothing if no other cluster can serve the service, or if another exporter lacks one
of its policies. Otherwise it waits for the traffic to leave, and says what you can delete. It fails if
a client of the last hour cannot move, or a TCP session is open. The drain then stays in effect.`,
		Example: "  isthmus --context west service drain reviews -n shop",
		Args:    cobra.ExactArgs(1),
		RunE:    run(true),
	}
	drain.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	return []*cobra.Command{drain, {
		Use:     "undrain NAME",
		Short:   "Let a service's traffic return to this cluster",
		Long:    "Ends the drain of a service, and waits until every connected member has acknowledged that.",
		Example: "  isthmus --context west service undrain reviews -n shop",
		Args:    cobra.ExactArgs(1),
		RunE:    run(false),
	}}
}

// unsafeMove returns why the traffic of a service should not leave, or nil.
func unsafeMove(s *adminrpc.DrainedExport) error {
	switch lost := s.GetLostPolicies(); {
	case s.GetLastExporter():
		return hint.Wrap(hint.Code(errors.New("no other cluster has healthy endpoints at all of its ports"), "drain_last_exporter"),
			"run and export the service in another cluster that is not drained; 'isthmus service list' shows the exporters")
	case len(lost) > 0:
		return hint.Wrap(hint.Code(errors.New(terminal.Clean(strings.Join(lost, "; "))), "drain_unrestricted"),
			"apply the policies there; if the difference is intended, annotate the ServiceExport with "+settings.WaivePolicyGap.Key+"=true")
	}
	return nil
}

// checkServiceDrain rejects a drain that is not safe. One that is in effect already gets its result instead.
func checkServiceDrain(name mesh.ServiceName, s *adminrpc.DrainStatusResponse) error {
	if err := unsafeMove(s.GetService()); err != nil && !s.GetDrained() {
		return fmt.Errorf("service %s was not drained: %w", name, err)
	}
	return nil
}

// drainServiceDoc says what can be deleted after the drain of a service.
type drainServiceDoc struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	// Deletable is set if no known client needs the pods or the ServiceExport.
	Deletable bool `json:"deletable"`
	// KeepService is set if the short name is global, so that its clients still work while the Service exists.
	KeepService    bool     `json:"keepService"`
	SharesPodsWith []string `json:"sharesPodsWith"`
	// HistorySeconds is how far back the clients are known.
	HistorySeconds float64 `json:"historySeconds"`

	stays, idle []string // describe the flows that cannot move, with and without recent traffic
}

// addService judges the last status of a service. The error says why a drained one still needs its pods.
func (d *drainDoc) addService(name mesh.ServiceName, last *adminrpc.DrainStatusResponse) error {
	export := last.GetService()
	s := &drainServiceDoc{
		Namespace: name.Namespace, Name: name.Name, KeepService: export.GetGlobal(),
		SharesPodsWith: terminal.OrEmpty(export.GetSharesPodsWith()), HistorySeconds: export.GetHistorySeconds(),
	}
	d.Service = s
	if !d.Drained {
		return nil
	}
	fix := "docs/tasks/drain.md has the fix for each reason; repeat the command afterwards"
	for _, f := range last.GetFlows() {
		line := terminal.Clean(fmt.Sprintf("%s from %s stays: %s", f.GetHost(), cmp.Or(f.GetFrom(), "unknown"),
			cmp.Or(f.GetDetail(), stayReasons[f.GetStays()], f.GetStays())))
		switch {
		case f.GetStays() == "":
		case f.GetRecent() || f.GetPerSecond() > 0:
			s.stays = append(s.stays, line)
		default:
			s.idle = append(s.idle, line)
		}
		if f.GetStays() == "not-global" {
			fix = "to move the short name's clients, annotate the Service with " + settings.Global.Key + "=true, and repeat the command"
		}
	}
	for _, open := range d.Sessions {
		s.stays = append(s.stays, open.String())
	}
	err := unsafeMove(export)
	if err == nil && len(s.stays) > 0 {
		err = hint.Wrap(hint.Code(errors.New("some clients have not moved"), "drain_incomplete"), fix)
	}
	d.Complete = d.Complete && err == nil
	s.Deletable = d.Complete && len(s.SharesPodsWith) == 0
	if err != nil {
		return fmt.Errorf("service %s must stay in cluster %s: %w", name, d.Cluster, err)
	}
	return nil
}

func (s *drainServiceDoc) print(p *terminal.Printer, d drainDoc) {
	for _, line := range s.stays {
		p.Printf("%s\n", line)
	}
	if !d.Complete {
		p.Printf("do not delete anything yet\n")
		return
	}
	period := terminal.Ago(s.HistorySeconds)
	for _, line := range s.idle {
		p.Progressf("warning: %s (no such traffic in the last %s)", line, period)
	}
	if s.Deletable {
		p.Printf("you can delete its pods in %s, and then its ServiceExport\n", d.Cluster)
	} else {
		p.Printf("keep its pods, which also serve %s\n", terminal.Clean(hint.Several(s.SharesPodsWith, mostNamed)))
	}
	if s.KeepService {
		p.Printf("keep the Service and its %s setting, for the clients of the short name %s\n", settings.Global.Key, s.Name)
		return
	}
	p.Printf("the short name %s had no clients in the last %s, and fails without the pods; "+
		"if you need it, keep the Service and annotate it with %s=true\n", s.Name, period, settings.Global.Key)
}
