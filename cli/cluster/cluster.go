// Package cluster implements `isthmus cluster`: creating, joining and leaving a federation, join tokens, and evicting or blocking members.
package cluster

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh/health"
)

// Commands returns the top-level commands of this package.
func Commands(g *command.Globals) []*cobra.Command {
	return []*cobra.Command{newCluster(g)}
}

func newCluster(g *command.Globals) *cobra.Command {
	c := &cobra.Command{Use: "cluster", Short: "Create, join, leave and inspect a federation of clusters", Example: "  isthmus --context east cluster list"}
	c.AddCommand(newClusterInit(g), newToken(g), newClusterJoin(g), newClusterLeave(g), newClusterEvict(g), newClusterBlock(g), newClusterUnblock(g), newClusterGrant(g), newClusterUngrant(g), newClusterList(g), newClusterStatus(g))
	c.AddCommand(newClusterBackup(g), newClusterRestore(g), newClusterConfirm(g), newClusterSetGateway(g), newClusterDrain(g), newClusterUndrain(g))
	return c
}

// phaseDoc is one step of founding or joining and how long it took.
type phaseDoc struct {
	Name string  `json:"name"`
	Ms   float64 `json:"ms"`
}

func docOfPhases(phases []*adminpb.Phase) (docs []phaseDoc, total float64) {
	docs = make([]phaseDoc, 0, len(phases))
	for _, phase := range phases {
		docs = append(docs, phaseDoc{phase.GetName(), phase.GetMs()})
		total += phase.GetMs()
	}
	return docs, total
}

func printPhases(p *terminal.Printer, phases []phaseDoc, total float64) {
	grid := terminal.NewGrid("PHASE", "MS")
	for _, phase := range phases {
		grid.Row(phase.Name, fmt.Sprintf("%.1f", phase.Ms))
	}
	grid.Row("total", fmt.Sprintf("%.1f", total))
	grid.Print(p, "")
}

// initDoc is what cluster init prints with -o json.
type initDoc struct {
	Cluster      string     `json:"cluster"`
	Federation   string     `json:"federation"`
	Role         string     `json:"role"`
	RecoveryFile string     `json:"recoveryFile"`
	Passphrase   string     `json:"passphrase,omitempty"`
	Phases       []phaseDoc `json:"phases"`
	TotalMs      float64    `json:"totalMs"`
}

func newClusterInit(g *command.Globals) *cobra.Command {
	var federation, region, passphraseFile, recoveryFile string
	var gateways []string
	var ca caFlags
	c := &cobra.Command{
		Use:   "init NAME --federation F",
		Short: "Create a federation with this cluster as its authority",
		Long: `Creates a federation and its root CA, with this cluster as the authority cluster.

The command also writes an encrypted recovery file: on Kubernetes to the current directory, elsewhere
to the control plane's data directory. With the file and its passphrase, another member can replace a
lost authority cluster. A generated passphrase is shown only once.

On Kubernetes, the command waits for the address of the east-west gateway's load balancer (10 minutes
unless --timeout is set).

With --ca spire, the command fails until the SPIRE server runs, and prints the configuration
that the server needs.`,
		Example: "  isthmus --context east cluster init east --federation mesh.example.com --region eu",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := command.CheckNames(args[0], federation); err != nil {
				return err
			}
			spire, err := ca.spire()
			if err != nil {
				return err
			}
			passphrase, err := g.ReadSecret("passphrase", passphraseFile)
			if err != nil {
				return err
			}
			request := &adminpb.InitRequest{Cluster: args[0], Federation: federation, Region: region, Gateways: gateways, Passphrase: passphrase, SpireSocket: spire, NoWait: true}
			command.AllowForLoadBalancers(c, g)
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				response, err := command.AwaitGateways(ctx, &g.Printer, func() (*adminpb.InitResponse, error) { return cp.Federation.Init(ctx, request) })
				if err != nil {
					return err
				}
				doc := initDoc{Cluster: args[0], Federation: federation, Role: "authority", RecoveryFile: response.GetRecoveryFile(), Passphrase: response.GetPassphrase()}
				doc.Phases, doc.TotalMs = docOfPhases(response.GetPhases())
				if g.InKubernetes() || recoveryFile != "" {
					doc.RecoveryFile = saveRecoveryFile(ctx, &g.Printer, cp, cmp.Or(recoveryFile, "isthmus-recovery-"+federation+".age"))
				}
				defer command.SayEntered(ctx, g, cp)
				return g.Printer.Print(terminal.View{Doc: doc, Names: []string{"cluster/" + args[0]}, Text: func(p *terminal.Printer) {
					p.Printf("cluster %s is the authority of federation %s\n", doc.Cluster, doc.Federation)
					if doc.RecoveryFile != "" {
						p.Printf("recovery file: %s\n", doc.RecoveryFile)
					}
					if doc.Passphrase != "" {
						p.Printf("passphrase:    %s\n", doc.Passphrase)
						p.Progressf("the passphrase is not shown again; store it and the recovery file separately, off this machine")
					}
				}})
			})
		},
	}
	c.Flags().StringVar(&federation, "federation", "", "DNS name of the federation, with at least two labels")
	c.Flags().StringVar(&region, "region", "", command.RegionUsage)
	c.Flags().StringSliceVar(&gateways, "gateway", nil, "HOST:PORT of this cluster's east-west gateway, as other clusters reach it; repeatable")
	c.Flags().StringVar(&passphraseFile, "passphrase-file", "", "file with the passphrase for the recovery file, - for stdin (default: generate one)")
	c.Flags().StringVar(&recoveryFile, "recovery-file", "", "path to write the recovery file to (default on Kubernetes: isthmus-recovery-FEDERATION.age)")
	ca.add(c)
	command.Must(c.MarkFlagRequired("federation"))
	return c
}

// saveRecoveryFile writes the recovery file on this machine and returns its path. After a failure it prints a warning and returns "",
// because the federation exists and its passphrase must still be shown.
func saveRecoveryFile(ctx context.Context, p *terminal.Printer, cp command.Client, file string) string {
	path, err := filepath.Abs(file)
	if err == nil {
		_, err = command.BackUp(ctx, p, cp, path)
	}
	if err != nil {
		p.Progressf("cannot write the recovery file: %v; write it later with: isthmus trust authority backup --out FILE", err)
		return ""
	}
	return path
}

// joinDoc is what cluster join prints with -o json.
type joinDoc struct {
	Cluster    string     `json:"cluster"`
	Federation string     `json:"federation"`
	Phases     []phaseDoc `json:"phases"`
	TotalMs    float64    `json:"totalMs"`
	Rejoined   bool       `json:"rejoined,omitempty"`
}

func newClusterJoin(g *command.Globals) *cobra.Command {
	var token, region string
	var gateways []string
	var ca caFlags
	c := &cobra.Command{
		Use:   "join --token T",
		Short: "Join a federation with a join token",
		Long: `Joins the federation that issued the token. The token sets this cluster's name. In the demo, that
name must match --cluster.

A member needs a token that was created with --rejoin. It keeps its name and data, and gets a new
intermediate CA. With such a token, a cluster that is in no federation takes the member's place.

The command waits until this cluster's east-west gateway has an address and the authority's gateway
responds: on Kubernetes for 10 minutes, unless --timeout is set. Waiting does not use up the token.

With --ca spire, the join token stays unused until the SPIRE server is ready.`,
		Example: "  isthmus --context east cluster token create west --namespaces shop | isthmus --context west cluster join --token -",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			spire, err := ca.spire()
			if err != nil {
				return err
			}
			if token, err = joinToken(g, token); err != nil {
				return err
			}
			request := &adminpb.JoinRequest{Token: token, Region: region, Gateways: gateways, ExpectCluster: g.Cluster, SpireSocket: spire, NoWait: true}
			command.AllowForLoadBalancers(c, g)
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				response, err := command.AwaitGateways(ctx, &g.Printer, func() (*adminpb.JoinResponse, error) { return cp.Federation.Join(ctx, request) })
				if err != nil {
					return err
				}
				doc := joinDoc{Cluster: response.GetCluster(), Federation: response.GetFederation(), TotalMs: response.GetTotalMs(), Rejoined: response.GetRejoined()}
				doc.Phases, _ = docOfPhases(response.GetPhases())
				for _, warning := range response.GetWarnings() {
					g.Printer.Progressf("isthmus: warning: %s", terminal.Clean(warning))
				}
				defer command.SayEntered(ctx, g, cp)
				return g.Printer.Print(terminal.View{Doc: doc, Names: []string{"cluster/" + doc.Cluster}, Text: func(p *terminal.Printer) {
					again := ""
					if doc.Rejoined {
						again = " again"
					}
					p.Printf("cluster %s joined federation %s%s in %.0f ms\n", doc.Cluster, doc.Federation, again, doc.TotalMs)
					if p.Format == terminal.Wide {
						printPhases(p, doc.Phases, doc.TotalMs)
					}
				}})
			})
		},
	}
	c.Flags().StringVar(&token, "token", "", "join token, or - to read it from stdin")
	c.Flags().StringVar(&region, "region", "", command.RegionUsage)
	c.Flags().StringSliceVar(&gateways, "gateway", nil, "HOST:PORT of this cluster's east-west gateway, as other clusters reach it; repeatable")
	ca.add(c)
	command.Must(c.MarkFlagRequired("token"))
	return c
}

// clusterDoc is one cluster of cluster list in JSON.
type clusterDoc struct {
	Name            string   `json:"name"`
	Role            string   `json:"role"`
	State           string   `json:"state"`
	LastSeenSeconds float64  `json:"lastSeenSeconds"`
	RoundTripMs     float64  `json:"roundTripMs"`
	Gateways        []string `json:"gateways"`
	DocumentSeq     uint64   `json:"documentSeq"`
	Region          string   `json:"region"`
	Self            bool     `json:"self"`
	Drained         bool     `json:"drained"`
	// GatewayUp is set if only its control plane is unreachable.
	GatewayUp bool `json:"gatewayUp,omitempty"`
	// Via are the hubs that its gateway addresses belong to.
	Via []string `json:"via,omitempty"`
	// Namespaces are those that it may export; * is all.
	Namespaces []string `json:"namespaces"`
	// WireVersion is that of the wire formats that its control plane speaks; null: it has not said.
	WireVersion *uint32 `json:"wireVersion"`
	// Catalogue is what it exports; null: nothing has come from it.
	Catalogue *catalogueDoc `json:"catalogue"`
	// Pulse is how it said last that it is; null: it has not said.
	Pulse *pulseDoc `json:"pulse"`
}

func newClusterList(g *command.Globals) *cobra.Command {
	return g.Dated(&cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the federation's clusters",
		Long: `Lists the federation's clusters as this cluster sees them. -o wide adds the number of services that
each cluster exports, and these columns from the health summary that each cluster sends every 30
seconds:

  SERVICES   services that are healthy / fail more than 5% of requests / have no healthy endpoint
  PROXIES    synced / not synced
  REQUESTS, FAILED, P99   requests to the cluster in those 30 seconds
  FINDINGS   configuration errors / warnings
  EXPIRES    the certificate that expires first
  REPORTED   age of the summary; "stale" after three missed summaries

"-" means unknown, not 0.`,
		Example: "  isthmus --context east cluster list -o wide",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				response, err := cp.Federation.ListClusters(ctx, &adminpb.ListClustersRequest{})
				if err != nil {
					return err
				}
				doc := terminal.NewList("ClusterList", []clusterDoc{})
				var names []string
				for _, m := range response.GetClusters() {
					doc.Items = append(doc.Items, clusterDoc{Name: m.GetName(), Role: m.GetRole(), State: m.GetState(), LastSeenSeconds: m.GetLastSeenSeconds(),
						RoundTripMs: m.GetRoundTripMs(), Gateways: terminal.OrEmpty(m.GetGateways()), DocumentSeq: m.GetDocumentSeq(), Region: m.GetRegion(), Self: m.GetSelf(), Drained: m.GetDrained(), Via: m.GetVia(), GatewayUp: m.GetGatewayUp(),
						Namespaces: terminal.OrEmpty(m.GetNamespaces()), WireVersion: terminal.Optional(m.GetWireVersion()), Catalogue: docOfCatalogue(m.GetCatalogue()), Pulse: docOfPulse(m)})
					names = append(names, "cluster/"+m.GetName())
				}
				return g.Printer.Print(terminal.View{Doc: doc, Names: names, Text: func(p *terminal.Printer) { printClusters(p, doc.Items) }})
			})
		},
	})
}

// stateColors colours the state of a cluster.
var stateColors = map[string]terminal.Color{"ready": terminal.Green, "suspect": terminal.Yellow, "dead": terminal.Red, "blocked": terminal.Red}

func printClusters(p *terminal.Printer, clusters []clusterDoc) {
	header := []string{"NAME", "ROLE", "STATE", "REGION", "LAST SEEN", "ROUND TRIP", "GATEWAYS"}
	if p.Format == terminal.Wide {
		header = append(append(header, "NAMESPACES", "DOCUMENT", "EXPORTS"), pulseHeader...)
	}
	grid := terminal.NewGrid(header...)
	for _, m := range clusters {
		seen, trip := terminal.Ago(m.LastSeenSeconds), fmt.Sprintf("%.1f ms", m.RoundTripMs)
		switch {
		case m.Self:
			seen = "this cluster"
		case m.LastSeenSeconds == 0: // not yet; or it is about the past, where nobody remembers it
			seen = ""
		}
		if m.Self || m.RoundTripMs == 0 {
			trip = ""
		}
		state := terminal.Cell{Text: m.State, Color: stateColors[m.State]}
		if health.Condition(m.State, m.GatewayUp) == health.NoControlPlane {
			state = terminal.Cell{Text: health.NoControlPlane, Color: terminal.Yellow}
		}
		if m.Drained {
			if state.Text += ",drained"; m.State == "ready" {
				state.Color = terminal.Yellow
			}
		}
		row := []terminal.Cell{{Text: m.Name}, {Text: m.Role}, state, {Text: m.Region}, {Text: seen}, {Text: trip}, {Text: path(m.Gateways, m.Via)}}
		if p.Format == terminal.Wide {
			row = append(append(row, terminal.Cell{Text: strings.Join(m.Namespaces, ",")}, terminal.Cell{Text: strconv.FormatUint(m.DocumentSeq, 10)}, m.Catalogue.cell()), m.Pulse.cells(time.Now())...)
		}
		grid.Cells(row...)
	}
	grid.Print(p, "this cluster is not in a federation; create one with 'isthmus cluster init' or join one with 'isthmus cluster join'")
	for _, m := range clusters {
		if m.Catalogue != nil && m.Catalogue.Error != nil {
			p.Progressf("%s: %s", terminal.Clean(m.Name), terminal.Clean(*m.Catalogue.Error))
		}
	}
}

// statusDoc is cluster status in JSON.
type statusDoc struct {
	Cluster      string   `json:"cluster"`
	Federation   string   `json:"federation"`
	Role         string   `json:"role"`
	Region       string   `json:"region"`
	Ready        bool     `json:"ready"`
	DocumentTerm uint64   `json:"documentTerm"`
	DocumentSeq  uint64   `json:"documentSeq"`
	Version      string   `json:"version"`
	Gateways     []string `json:"gateways"`
	Name         string   `json:"name"`    // as Cluster
	State        string   `json:"state"`   // ready; starting; alone: in no federation
	Metrics      string   `json:"metrics"` // the socket that answers Prometheus' API
	// Observing is what other clusters are asked for of their calls: while somebody looks, and for the history.
	Observing observingDoc `json:"observing"`
	// Drained is about this cluster; DrainedClusters lists every drained member.
	Drained         bool     `json:"drained"`
	DrainedClusters []string `json:"drainedClusters"`
}

type observingDoc struct {
	Clusters       uint32  `json:"clusters"`
	PeriodMs       uint32  `json:"periodMs"`
	BytesPerSecond float64 `json:"bytesPerSecond"`
}

// stateOf is what a control plane does, in a word.
func stateOf(s *adminpb.StatusResponse) string {
	switch {
	case s.GetReady():
		return "ready"
	case s.GetCluster() == "":
		return "alone"
	}
	return "starting"
}

func newClusterStatus(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use:     "status",
		Short:   "Show this cluster's name, role and readiness",
		Example: "  isthmus --context east cluster status",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				s, err := cp.Federation.Status(ctx, &adminpb.StatusRequest{})
				if err != nil {
					return err
				}
				doc := statusDoc{s.GetCluster(), s.GetFederation(), s.GetRole(), s.GetRegion(), s.GetReady(), s.GetDocumentTerm(), s.GetDocumentSeq(), s.GetVersion(), terminal.OrEmpty(s.GetGateways()),
					s.GetCluster(), stateOf(s), s.GetMetricsSocket(),
					observingDoc{s.GetObserving().GetClusters(), s.GetObserving().GetPeriodMs(), s.GetObserving().GetBytesPerSecond()},
					slices.Contains(s.GetDrainedClusters(), s.GetCluster()), terminal.OrEmpty(s.GetDrainedClusters())}
				return g.Printer.Print(terminal.View{Doc: doc, Names: []string{"cluster/" + doc.Cluster}, Text: func(p *terminal.Printer) {
					grid := terminal.NewGrid("CLUSTER", "FEDERATION", "ROLE", "REGION", "READY", "DOCUMENT", "VERSION", "GATEWAYS")
					ready := terminal.Cell{Text: strconv.FormatBool(doc.Ready), Color: terminal.Green}
					if !doc.Ready {
						ready.Color = terminal.Red
					}
					grid.Cells(terminal.Cell{Text: doc.Cluster}, terminal.Cell{Text: doc.Federation}, terminal.Cell{Text: doc.Role}, terminal.Cell{Text: doc.Region}, ready,
						terminal.Cell{Text: fmt.Sprintf("%d.%d", doc.DocumentTerm, doc.DocumentSeq)}, terminal.Cell{Text: doc.Version}, terminal.Cell{Text: strings.Join(doc.Gateways, ",")})
					grid.Print(p, "")
					if len(doc.DrainedClusters) > 0 {
						p.Printf("\ndrained clusters: %s\n", terminal.Clean(strings.Join(doc.DrainedClusters, ", ")))
					}
					if o := doc.Observing; o.Clusters > 0 {
						p.Printf("\n%d other clusters report metrics every %g s: %.0f bytes/s\n", o.Clusters, float64(o.PeriodMs)/1000, o.BytesPerSecond)
					}
				}})
			})
		},
	}
}
