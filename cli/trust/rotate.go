package trust

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// courseDoc is what trust rotate, resume and abort print in JSON.
type courseDoc struct {
	ID                  string    `json:"id"`
	From                string    `json:"from"`
	To                  string    `json:"to"`
	State               string    `json:"state"` // done, paused, aborted, running
	Phases              []tookDoc `json:"phases"`
	TotalMs             float64   `json:"totalMs"`
	HandshakesDrainedMs float64   `json:"handshakesDrainedMs"`
	Lost                []lostDoc `json:"lost"`
	Needs               string    `json:"needs,omitempty"` // what a paused rotation needs from the corporate CA
	// Retired is absent until the rotation ends, and if the control plane cannot describe that root CA.
	Retired *retiredDoc `json:"retired,omitempty"`
}

type tookDoc struct {
	Name   string  `json:"name"`
	Ms     float64 `json:"ms"`
	GateMs float64 `json:"gateMs"`
}

type lostDoc struct {
	Cluster string  `json:"cluster"`
	Proxy   *string `json:"proxy"`
	Until   *string `json:"until"`
}

// rotating are the flags of commands that wait for a rotation.
type rotating struct {
	g       *command.Globals
	detach  bool
	undoing bool // an aborted rotation is what was asked for
}

const rotationTimeout = 15 * time.Minute

func (w *rotating) flags(c *cobra.Command) {
	c.Flags().BoolVar(&w.detach, "detach", false, "return immediately; the rotation continues in the background")
}

func newTrustRotate(g *command.Globals) *cobra.Command {
	w := &rotating{g: g}
	var (
		request        adminpb.RotateRootRequest
		soak, deadline time.Duration
		yes            bool
	)
	c := &cobra.Command{
		Use:   "rotate",
		Short: "Rotate the federation's root CA without downtime",
		Long: `Creates a new root CA, distributes it to every proxy, reissues all certificates, then retires the
old root. Each phase waits until every Envoy has acknowledged the previous phase, so no connection
fails. Run this command on the authority cluster. The control plane drives the rotation;
interrupting this command does not stop it.

The old root's key is destroyed, unless it is in Vault or an HSM. The command names such a key for
you to disable, and the old root's certificates from a corporate CA for you to revoke.

An unreachable cluster or proxy delays only retiring the old root CA: until it reconnects or is
evicted, its certificates expire, or --deadline passes. Its old certificates are then no longer
trusted.

Use --force if the old root may be compromised. Once the new root CA is active, no new certificate
chains to the old root CA, and every cluster's intermediate CA key is replaced. A cluster that is
unreachable at that point must rejoin the federation.`,
		Example: `  isthmus --context east trust rotate
  isthmus --context east trust rotate --pause-after switch --canary west
  isthmus --context east trust rotate --force --deadline 5m`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if soak < 0 || deadline < 0 {
				return exit.Usagef("--soak and --deadline must not be negative")
			}
			request.SoakMs = float64(soak.Milliseconds())
			if deadline > 0 {
				request.DeadlineUnix = time.Now().Add(deadline).Unix()
			} else if request.Forced {
				return exit.Usagef("--force requires --deadline, after which the old root is no longer trusted; for example --deadline 5m")
			}
			return command.Connected(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				if deadline > 0 {
					if err := w.agree(ctx, cp, yes); err != nil {
						return err
					}
				}
				begun, err := cp.Trust.RotateRoot(ctx, &request)
				if err != nil {
					return err
				}
				g.Printer.Progressf("root %s will replace %s; interrupting this command does not stop the rotation", begun.GetRotation().GetTo(), begun.GetRotation().GetFrom())
				return w.watch(ctx, cp, begun.GetRotation().GetId(), g.Patience(c, rotationTimeout))
			})
		},
	}
	c.Flags().StringVar(&request.PauseAfter, "pause-after", "", "pause after this phase: distribute, switch or soak")
	c.Flags().StringSliceVar(&request.Canaries, "canary", nil, "cluster that switches to the new root first; repeatable")
	c.Flags().DurationVar(&soak, "soak", 0, "how long to wait before retiring the old root (default 10s)")
	c.Flags().DurationVar(&deadline, "deadline", 0, "after this time, continue without unreachable or lagging clusters and proxies")
	c.Flags().StringVar(&request.KeyId, "key-id", "", "hash for the new root's key identifier, sha1 or sha256 (default: as for the active root)")
	c.Flags().BoolVar(&request.Forced, "force", false, "treat the old root as compromised; requires --deadline")
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation when clusters or proxies may be cut off")
	w.flags(c)
	return c
}

func newTrustResume(g *command.Globals) *cobra.Command {
	w := &rotating{g: g}
	var deadline time.Duration
	c := &cobra.Command{
		Use:     "resume",
		Short:   "Resume a paused root CA rotation, or wait for a running one",
		Example: "  isthmus --context east trust resume",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			request := &adminpb.ResumeRotationRequest{}
			if deadline > 0 {
				request.DeadlineUnix = time.Now().Add(deadline).Unix()
			}
			return command.Connected(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				r, err := cp.Trust.ResumeRotation(ctx, request)
				if err != nil {
					return err
				}
				return w.watch(ctx, cp, r.GetId(), g.Patience(c, rotationTimeout))
			})
		},
	}
	c.Flags().DurationVar(&deadline, "deadline", 0, "after this time, continue without unreachable or lagging clusters and proxies")
	w.flags(c)
	return c
}

func newTrustAbort(g *command.Globals) *cobra.Command {
	w := &rotating{g: g}
	c := &cobra.Command{
		Use:     "abort",
		Short:   "Roll back a root CA rotation while the old root is still trusted",
		Example: "  isthmus --context east trust abort",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return command.Connected(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				r, err := cp.Trust.AbortRotation(ctx, &adminpb.AbortRotationRequest{})
				if err != nil {
					return err
				}
				w.undoing = true
				return w.watch(ctx, cp, r.GetId(), g.Patience(c, rotationTimeout))
			})
		},
	}
	w.flags(c)
	return c
}

// agree names those who would be left behind if the deadline passed now, and goes on only if a person says so.
func (w *rotating) agree(ctx context.Context, cp command.Client, yes bool) error {
	r, err := cp.Trust.TrustStatus(ctx, &adminpb.TrustStatusRequest{})
	if err != nil {
		return err
	}
	var behind []string
	for _, c := range r.GetClusters() {
		if p := c.GetProxies(); c.GetState() == "absent" {
			behind = append(behind, "cluster "+c.GetName())
		} else if p.GetAway() > 0 {
			behind = append(behind, fmt.Sprintf("%d proxies of cluster %s", p.GetAway(), c.GetName()))
		}
	}
	if len(behind) == 0 || yes {
		return nil
	}
	who := strings.Join(behind, ", ")
	if !terminal.IsTerminal(w.g.In) {
		return hint.Wrap(hint.Code(fmt.Errorf("these are unreachable and would be cut off at the deadline: %s", who), exit.CodeNotAllowed),
			"reconnect them first, or pass --yes to continue")
	}
	w.g.Printer.Progressf("unreachable, and cut off unless they reconnect before the deadline: %s", terminal.Clean(who))
	return w.g.Confirm(ctx, "rotate the root CA anyway?")
}

// watch follows a rotation to its end, or to a pause.
func (w *rotating) watch(ctx context.Context, cp command.Client, id string, patience time.Duration) error {
	started, phase, issuerError := time.Now(), "", ""
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	doc := courseDoc{ID: id, State: "running", Phases: []tookDoc{}, Lost: []lostDoc{}}
	var waiting []waitingDoc
	err := followTrust(ctx, cp, func(r *adminpb.TrustStatusResponse) (bool, error) {
		if t := r.GetRotation(); t.GetId() == id {
			doc.From, doc.To = t.GetFrom(), t.GetTo()
			if t.GetPaused() {
				doc.State = "paused"
			}
			waiting = waitingDocs(r.GetGate().GetWaitingFor())
			doc.Needs = certificateNeeded(waiting)
			if failure := r.GetIssuerError(); failure != "" && failure != issuerError {
				issuerError = failure
				w.g.Printer.Progressf("%s", terminal.Clean(failure))
			}
			if r.GetPhase() != phase {
				phase = r.GetPhase()
				w.g.Printer.Progressf("%6.1f s  %s", time.Since(started).Seconds(), phase)
			}
		}
		if c := r.GetCourse(); c.GetId() == id {
			doc.take(c)
		}
		return doc.State != "running" || w.detach, nil
	})
	doc.TotalMs = float64(time.Since(started).Microseconds()) / 1000
	if errors.Is(backoff.ContextErr(ctx), context.DeadlineExceeded) {
		return w.late(id, phase, waiting)
	}
	if err != nil {
		return err
	}
	doc.Retired = w.describeRetired(ctx, cp, doc)
	if err := printCourse(&w.g.Printer, doc); err != nil {
		return err
	}
	if doc.State == "aborted" && !w.undoing {
		return hint.Code(hint.Wrap(fmt.Errorf("rotation %s was aborted: root %s is active again", id, doc.From), "see isthmus trust status"), "rotation_aborted")
	}
	return nil
}

// take notes how a rotation went.
func (d *courseDoc) take(c *adminpb.TrustCourse) {
	d.From, d.To = c.GetFrom(), c.GetTo()
	d.Phases, d.Lost, d.HandshakesDrainedMs = []tookDoc{}, []lostDoc{}, c.GetDrainedMs()
	for _, p := range c.GetPhases() {
		d.Phases = append(d.Phases, tookDoc{p.GetName(), p.GetMs(), p.GetGateMs()})
	}
	for _, l := range c.GetLost() {
		d.Lost = append(d.Lost, lostDoc{l.GetCluster(), terminal.Optional(l.GetProxy()), stamp(l.GetUntilUnix())})
	}
	switch {
	case c.GetUndone():
		d.State = "aborted"
	case c.GetOver():
		d.State = "done"
	}
}

// late says that the gate still waits, and for whom.
func (w *rotating) late(id, phase string, waiting []waitingDoc) error {
	who := "an unknown cluster or proxy"
	if len(waiting) > 0 {
		who = describeWaiting(waiting[0])
		if more := len(waiting) - 1; more > 0 {
			who += fmt.Sprintf("; and %d more", more)
		}
	}
	return hint.Code(hint.Wrap(fmt.Errorf("rotation %s is still in phase %s, waiting for %s", id, phase, who),
		"the rotation continues; watch it with 'isthmus trust resume', or stop waiting for them with 'isthmus trust resume --deadline 5m'"), exit.CodeTimeout)
}

func printCourse(p *terminal.Printer, doc courseDoc) error {
	return p.Print(terminal.View{Doc: doc, Names: []string{"rotation/" + doc.ID}, Text: func(p *terminal.Printer) {
		switch doc.State {
		case "done":
			p.Printf("root %s is active; root %s is no longer trusted%s\n", doc.To, doc.From, doc.Retired.fate())
			doc.Retired.printTasks(p)
		case "aborted":
			p.Printf("root %s is active again; root %s is no longer trusted%s\n", doc.From, doc.To, doc.Retired.fate())
			doc.Retired.printTasks(p)
		case "paused":
			if doc.Needs != "" {
				p.Printf("rotation %s is paused until the import\n%s\n", doc.ID, doc.Needs)
				break
			}
			p.Printf("rotation %s is paused; continue with 'isthmus trust resume' or roll back with 'isthmus trust abort'\n", doc.ID)
		default:
			p.Printf("rotation %s is running; to watch it: isthmus trust status -w\n", doc.ID)
		}
		if len(doc.Phases) > 0 {
			grid := terminal.NewGrid("PHASE", "DURATION", "WAITED")
			for _, t := range doc.Phases {
				grid.Row(t.Name, fmt.Sprintf("%.1f s", t.Ms/1000), fmt.Sprintf("%.1f s", t.GateMs/1000))
			}
			grid.Print(p, "")
		}
		for _, l := range doc.Lost {
			line := l.Cluster
			if l.Proxy != nil {
				line += ": " + *l.Proxy
			}
			p.Printf("cut off: %s\n", terminal.Clean(line))
		}
	}})
}
