// Package trust implements the certificate commands: `isthmus trust` (root CAs, rotation and recovery), `federation` (trust-domain links)
// and `secret` (TLS certificates).
package trust

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/terminal"
)

// Commands returns the top-level commands of this package.
func Commands(g *command.Globals, open command.Opener) []*cobra.Command {
	return []*cobra.Command{newTrust(g), newFederation(g), newSecret(g, open)}
}

func newTrust(g *command.Globals) *cobra.Command {
	c := &cobra.Command{Use: "trust", Short: "Inspect and rotate the federation's root CA", Example: "  isthmus --context east trust status"}
	c.AddCommand(newTrustStatus(g), newTrustRotate(g), newTrustResume(g), newTrustAbort(g), newTrustVerify(g), newTrustAudit(g), newTrustBundle(g), newTrustAuthority(g))
	c.AddCommand(newTrustRoot(g))
	return c
}

// trustDoc is what trust status prints in JSON.
type trustDoc struct {
	Federation string            `json:"federation"`
	Authority  string            `json:"authority"`
	Term       uint64            `json:"term"`
	Seq        uint64            `json:"seq"`
	Epoch      uint64            `json:"epoch"`
	Phase      string            `json:"phase"`
	Roots      []rootDoc         `json:"roots"`
	Issuer     *issuerDoc        `json:"issuer,omitempty"`
	Rotation   *rotationDoc      `json:"rotation"`
	Gate       *gateDoc          `json:"gate"`
	Schedule   *scheduleDoc      `json:"schedule,omitempty"`
	Clusters   []trustClusterDoc `json:"clusters"`
	Recovery   recoveryDoc       `json:"recovery"`
	Burnt      []burntDoc        `json:"burnt"`
	Links      []linkDoc         `json:"links"`
	Alarms     []alarmDoc        `json:"alarms"`
}

type rotationDoc struct {
	ID         string   `json:"id"`
	Reason     string   `json:"reason"` // planned, forced
	From       string   `json:"from"`
	To         string   `json:"to"`
	Started    string   `json:"started"`
	Paused     bool     `json:"paused"`
	PauseAfter *string  `json:"pauseAfter"`
	Deadline   *string  `json:"deadline"`
	Canaries   []string `json:"canaries"`
	Abortable  bool     `json:"abortable"`
}

type gateDoc struct {
	Name          string       `json:"name"`
	Open          bool         `json:"open"`
	WaitedSeconds float64      `json:"waitedSeconds"`
	WaitingFor    []waitingDoc `json:"waitingFor"`
}

type waitingDoc struct {
	Cluster string  `json:"cluster"`
	Proxy   *string `json:"proxy"`
	Reason  string  `json:"reason"`
	Message string  `json:"message"`
	Until   *string `json:"until"`
}

type trustClusterDoc struct {
	Name                 string          `json:"name"`
	State                string          `json:"state"`
	DocumentSeq          uint64          `json:"documentSeq"`
	Epoch                uint64          `json:"epoch"`
	RootID               string          `json:"rootId"`
	Proxies              trustProxiesDoc `json:"proxies"`
	LastLeafEnds         *string         `json:"lastLeafEnds"`
	ReportedSecondsAgo   *float64        `json:"reportedSecondsAgo"`
	WireVersion          uint32          `json:"wireVersion"`
	CA                   string          `json:"ca"` // who signs for its workloads: isthmus or spire
	IntermediateNotAfter *string         `json:"intermediateNotAfter,omitempty"`
}

type trustProxiesDoc struct {
	Total    uint32 `json:"total"`
	Acked    uint32 `json:"acked"`
	Reissued uint32 `json:"reissued"`
	Drained  uint32 `json:"drained"`
	Nacked   uint32 `json:"nacked"`
	Away     uint32 `json:"away"`
}

type burntDoc struct {
	Name    string   `json:"name"`
	Until   string   `json:"until"`
	RootIDs []string `json:"rootIds"`
}

type alarmDoc struct {
	Code    string `json:"code"`
	Message string `json:"message"`
	Hint    string `json:"hint"`
}

// stamp is a time of the wire in RFC 3339; nil for none.
func stamp(unix int64) *string {
	if unix == 0 {
		return nil
	}
	s := time.Unix(unix, 0).UTC().Format(time.RFC3339)
	return &s
}

func trustDocOf(r *adminpb.TrustStatusResponse) *trustDoc {
	doc := &trustDoc{
		Federation: r.GetFederation(), Authority: r.GetAuthority(), Term: r.GetTerm(), Seq: r.GetSeq(), Epoch: r.GetEpoch(), Phase: r.GetPhase(),
		Roots: terminal.Map(r.GetRoots(), rootDocOf), Issuer: issuerDocOf(r), Clusters: []trustClusterDoc{}, Burnt: []burntDoc{}, Links: terminal.Map(r.GetLinks(), linkDocOf), Alarms: []alarmDoc{},
		Recovery: recoveryDoc{terminal.OrEmpty(r.GetRecovery().GetRootIds()), terminal.OrEmpty(r.GetRecovery().GetHeldBy())},
	}
	doc.Schedule = scheduleDocOf(r.GetSchedule())
	if t := r.GetRotation(); t != nil {
		doc.Rotation = &rotationDoc{
			ID: t.GetId(), Reason: "planned", From: t.GetFrom(), To: t.GetTo(), Started: *stamp(t.GetStartedUnix()), Paused: t.GetPaused(),
			PauseAfter: terminal.Optional(t.GetPauseAfter()), Deadline: stamp(t.GetDeadlineUnix()), Canaries: append([]string{}, t.GetCanaries()...), Abortable: t.GetAbortable(),
		}
		if t.GetForced() {
			doc.Rotation.Reason = "forced"
		}
	}
	if gate := r.GetGate(); gate != nil {
		doc.Gate = &gateDoc{gate.GetName(), gate.GetOpen(), gate.GetWaitedSeconds(), waitingDocs(gate.GetWaitingFor())}
	}
	for _, c := range r.GetClusters() {
		p := c.GetProxies()
		one := trustClusterDoc{
			Name: c.GetName(), State: c.GetState(), DocumentSeq: c.GetDocumentSeq(), Epoch: c.GetEpoch(), RootID: c.GetRootId(), WireVersion: c.GetWireVersion(), CA: cmp.Or(c.GetCa(), "isthmus"),
			Proxies:      trustProxiesDoc{p.GetTotal(), p.GetAcked(), p.GetReissued(), p.GetDrained(), p.GetNacked(), p.GetAway()},
			LastLeafEnds: stamp(c.GetLastLeafEndsUnix()), IntermediateNotAfter: stamp(c.GetIntermediateNotAfterUnix()),
		}
		if ago := c.GetReportedSecondsAgo(); ago >= 0 {
			one.ReportedSecondsAgo = &ago
		}
		doc.Clusters = append(doc.Clusters, one)
	}
	for _, b := range r.GetBurnt() {
		doc.Burnt = append(doc.Burnt, burntDoc{b.GetName(), *stamp(b.GetUntilUnix()), append([]string{}, b.GetRootIds()...)})
	}
	for _, a := range r.GetAlarms() {
		doc.Alarms = append(doc.Alarms, alarmDoc{a.GetCode(), a.GetMessage(), a.GetHint()})
	}
	return doc
}

func waitingDocs(all []*adminpb.TrustWaiting) []waitingDoc {
	return terminal.Map(all, func(w *adminpb.TrustWaiting) waitingDoc {
		return waitingDoc{w.GetCluster(), terminal.Optional(w.GetProxy()), w.GetReason(), w.GetMessage(), stamp(w.GetUntilUnix())}
	})
}

// watchEvery is how often a command that watches asks again.
const watchEvery = 200 * time.Millisecond

func newTrustStatus(g *command.Globals) *cobra.Command {
	var watch bool
	c := &cobra.Command{
		Use:   "status",
		Short: "Show the root CAs and the progress of a rotation",
		Long: `Shows the trusted root CAs. During a rotation, it also shows the phase and what the rotation is
waiting for. On the authority cluster, the output covers all members. On any other member, it covers
only that member.

  CA             issuer of workload certificates: isthmus or spire
  ACKED          proxies that trust the current root CAs
  REISSUED       proxies whose certificate chains to the active root CA
  DRAINED        proxies that have been both ACKED and REISSUED for longer than a TLS handshake can take
  DISCONNECTED   proxies that are not connected to their control plane
  CA EXPIRES     when the cluster's intermediate CA expires, unless it is renewed`,
		Example: "  isthmus --context east trust status -w",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if !watch {
				return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
					r, err := cp.Trust.TrustStatus(ctx, &adminpb.TrustStatusRequest{})
					if err != nil {
						return err
					}
					return printTrust(&g.Printer, trustDocOf(r))
				})
			}
			return command.Connected(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				var last *trustDoc
				return followTrust(ctx, cp, func(r *adminpb.TrustStatusResponse) (bool, error) {
					now := trustDocOf(r)
					if last != nil && reflect.DeepEqual(timeless(last), timeless(now)) {
						return false, nil
					}
					last = now
					return false, printTrust(&g.Printer, now)
				})
			})
		},
	}
	c.Flags().BoolVarP(&watch, "watch", "w", false, "print the status again on every change, until interrupted")
	return g.Dated(c)
}

// timeless is a document without what changes by itself.
func timeless(d *trustDoc) trustDoc {
	out := *d
	if d.Gate != nil {
		gate := *d.Gate
		gate.WaitedSeconds = 0
		out.Gate = &gate
	}
	out.Links = nil
	for _, l := range d.Links {
		l.RefreshedSecondsAgo, l.Message = nil, nil // it may have times and ports in it; what it means is the state
		out.Links = append(out.Links, l)
	}
	out.Clusters = nil
	for _, c := range d.Clusters {
		c.ReportedSecondsAgo = nil
		out.Clusters = append(out.Clusters, c)
	}
	return out
}

// followTrust asks again and again until see is content or ctx ends.
func followTrust(ctx context.Context, cp command.Client, see func(*adminpb.TrustStatusResponse) (done bool, err error)) error {
	for {
		r, err := cp.Trust.TrustStatus(ctx, &adminpb.TrustStatusRequest{})
		if err != nil {
			return err
		}
		if done, err := see(r); done || err != nil {
			return err
		}
		if !backoff.Sleep(ctx, watchEvery) {
			return ctx.Err()
		}
	}
}

func printTrust(p *terminal.Printer, doc *trustDoc) error {
	names := terminal.Map(doc.Roots, func(r rootDoc) string { return "root/" + r.RootID })
	return p.Print(terminal.View{Doc: doc, Names: names, Text: func(p *terminal.Printer) {
		p.Printf("federation %s, authority %s, document %d.%d, epoch %d\n\n", doc.Federation, doc.Authority, doc.Term, doc.Seq, doc.Epoch)
		printRoots(p, doc)
		printSchedule(p, doc.Schedule)
		if doc.Rotation != nil {
			printRotation(p, doc)
		}
		p.Printf("\n")
		columns := []string{"CLUSTER", "STATE", "CA", "DOCUMENT", "EPOCH", "ROOT", "PROXIES", "ACKED", "REISSUED", "DRAINED", "DISCONNECTED"}
		if slices.ContainsFunc(doc.Clusters, func(c trustClusterDoc) bool { return c.IntermediateNotAfter != nil }) {
			columns = append(columns, "CA EXPIRES")
		}
		grid := terminal.NewGrid(columns...).Optional("DOCUMENT", "CA")
		for _, c := range doc.Clusters {
			color, n := terminal.Green, func(n uint32) string { return fmt.Sprint(n) }
			if c.State != "ready" {
				color = terminal.Yellow
			}
			cells := []terminal.Cell{{Text: c.Name}, {Text: c.State, Color: color}, {Text: c.CA}, {Text: fmt.Sprint(c.DocumentSeq)}, {Text: fmt.Sprint(c.Epoch)},
				{Text: c.RootID}, {Text: n(c.Proxies.Total)}, {Text: n(c.Proxies.Acked)}, {Text: n(c.Proxies.Reissued)},
				{Text: n(c.Proxies.Drained)}, {Text: n(c.Proxies.Away)}, {Text: orDash(c.IntermediateNotAfter)}}
			grid.Cells(cells[:len(columns)]...)
		}
		grid.Print(p, "no clusters")
		if len(doc.Links) > 0 {
			p.Printf("\n")
			printLinks(p, doc.Links)
		}
		if held := doc.Recovery.HeldBy; len(held) > 0 {
			p.Printf("\nrecovery file held by %s\n", strings.Join(held, ", "))
		}
		for _, a := range doc.Alarms {
			p.Printf("\n%s %s\n  %s\n", p.Paint(terminal.Red, "alarm:"), terminal.Clean(a.Message), terminal.Clean(a.Hint))
		}
	}})
}

// maxWaiting is how many a person is shown of those that a rotation waits for.
const maxWaiting = 20

func printRotation(p *terminal.Printer, doc *trustDoc) {
	r := doc.Rotation
	line := fmt.Sprintf("\nrotation %s (%s) from %s to %s: phase %s", r.ID, r.Reason, r.From, r.To, doc.Phase)
	if r.Paused {
		line += p.Paint(terminal.Yellow, ", paused")
	}
	if r.Paused && (doc.Gate == nil || certificateNeeded(doc.Gate.WaitingFor) == "") {
		line += "; to continue: isthmus trust resume"
	}
	p.Printf("%s\n", line)
	if doc.Gate != nil && !doc.Gate.Open && len(doc.Gate.WaitingFor) > 0 {
		p.Printf("  waiting for:\n")
		named := doc.Gate.WaitingFor[:min(len(doc.Gate.WaitingFor), maxWaiting)]
		for _, w := range named {
			p.Printf("    %s\n", describeWaiting(w))
		}
		if more := len(doc.Gate.WaitingFor) - len(named); more > 0 {
			p.Printf("    and %d more; use -o json to list them\n", more)
		}
	}
}

// describeWaiting is somebody a rotation waits for, in a line.
func describeWaiting(w waitingDoc) string {
	parts := []string{w.Cluster}
	if w.Proxy != nil {
		parts[0] += ": " + *w.Proxy
	}
	parts = append(parts, w.Reason)
	if w.Message != "" {
		parts = append(parts, w.Message)
	}
	if w.Until != nil {
		parts = append(parts, "until "+*w.Until)
	}
	return terminal.Clean(strings.Join(parts, ", "))
}
