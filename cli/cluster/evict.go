package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// evictPatience is how long evict waits, where --timeout does not say otherwise, until nobody trusts the cluster any more.
const evictPatience = time.Minute

// codeStillTrusted is the code of an error that names who may still take a cluster for a member.
const codeStillTrusted = "still_trusted"

// evictDoc is what cluster evict prints in JSON.
type evictDoc struct {
	Cluster    string       `json:"cluster"`
	Seq        uint64       `json:"seq"`
	BurntUntil string       `json:"burntUntil"`
	RootIDs    []string     `json:"rootIds"`
	TrustedBy  []trustedDoc `json:"trustedBy"`
	Ms         float64      `json:"ms"`
	// RecoveryPassphrase opens the new recovery file; null if none had to be made.
	RecoveryPassphrase *string `json:"recoveryPassphrase"`
	// Carried are the members that have the cluster as a hub.
	Carried command.Carried `json:"carried,omitempty"`
}

// trustedDoc is who may still take a cluster for a member; without a proxy the whole cluster.
type trustedDoc struct {
	Cluster string  `json:"cluster"`
	Proxy   *string `json:"proxy"`
}

func newClusterEvict(g *command.Globals) *cobra.Command {
	var reason string
	var yes bool
	c := &cobra.Command{
		Use:   "evict NAME",
		Short: "Permanently remove a cluster from the federation",
		Long: `Removes a cluster from the federation. Run this command on the authority cluster. All members then
reject the cluster's certificates and requests, close its connections and remove its services. Its
name is reserved until its certificates expire.

If the cluster was the authority and had the key of a root CA that is still trusted, the eviction
includes a forced root CA rotation with a deadline of 5 minutes.

The command waits until no member or proxy trusts the cluster. Otherwise it lists those that have
not confirmed, and exits with code 75. They enforce the eviction when they reconnect. If the command
is interrupted, run it again.`,
		Example: "  isthmus --context east cluster evict west --reason \"keys were leaked\"",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			name, patience := args[0], g.Patience(c, evictPatience)
			carried, err := agreeToEvict(c.Context(), g, name, yes)
			if err != nil {
				return err
			}
			return command.Connected(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				request := &adminpb.EvictClusterRequest{Cluster: name, Reason: reason, WaitMs: patience.Milliseconds()}
				doc, err := evict(ctx, &g.Printer, cp, request, carried)
				if err != nil {
					return err
				}
				return stillTrusted(name, doc.TrustedBy, "the eviction is in effect, and unreachable members enforce it when they reconnect; see isthmus cluster list")
			})
		},
	}
	c.Flags().StringVar(&reason, "reason", "", "reason to record in the audit log")
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	return c
}

// evict prints the eviction. Text comes before the wait, because it can have a passphrase. A document needs the result of the wait.
func evict(ctx context.Context, p *terminal.Printer, cp command.Client, request *adminpb.EvictClusterRequest,
	carried command.Carried) (evictDoc, error) {
	began, name := time.Now(), request.GetCluster()
	request.ShowFirst = p.Format != terminal.JSON && p.Format != terminal.YAML
	r, err := cp.Federation.EvictCluster(ctx, request)
	if err != nil {
		return evictDoc{}, interruptedEviction(ctx, err)
	}
	doc := evictDoc{
		Cluster: name, Seq: r.GetSeq(), BurntUntil: time.Unix(r.GetBurntUntilUnix(), 0).UTC().Format(time.RFC3339),
		RootIDs: terminal.OrEmpty(r.GetRootIds()), TrustedBy: trustedDocs(r.GetTrustedBy()), Ms: float64(time.Since(began).Microseconds()) / 1000,
		RecoveryPassphrase: terminal.Optional(r.GetRecoveryPassphrase()), Carried: carried,
	}
	warn := func() {
		for _, warning := range r.GetWarnings() {
			p.Progressf("isthmus: warning: %s", warning)
		}
	}
	warn()
	const shownOnce = "the recovery file has a new passphrase, which is not shown again: %s"
	err = p.Print(terminal.View{Doc: doc, Names: []string{"cluster/" + name}, Text: func(p *terminal.Printer) {
		p.Printf("cluster %s is evicted; its name is reserved until %s\n", name, doc.BurntUntil)
		if doc.RecoveryPassphrase != nil {
			p.Printf(shownOnce+"\n", *doc.RecoveryPassphrase)
		}
	}})
	if p.Format == terminal.Name && doc.RecoveryPassphrase != nil {
		p.Progressf(shownOnce, *doc.RecoveryPassphrase)
	}
	if err != nil || !r.GetUnfinished() {
		return doc, err
	}
	request.Shown = true
	r, err = cp.Federation.EvictCluster(ctx, request)
	warn()
	doc.TrustedBy = trustedDocs(r.GetTrustedBy())
	return doc, interruptedEviction(ctx, err)
}

func interruptedEviction(ctx context.Context, err error) error {
	if ctx.Err() == nil && status.Code(err) != codes.Unavailable {
		return err
	}
	return hint.Wrap(err, "the eviction may be in effect; run the command again to finish it")
}

// agreeToEvict names the members behind the cluster and a forced rotation, and asks unless yes is set.
// Where the control plane would refuse, it is left to say why.
func agreeToEvict(ctx context.Context, g *command.Globals, name string, yes bool) (carried command.Carried, err error) {
	possible := false
	err = command.WithClient(ctx, g, func(ctx context.Context, cp command.Client) error {
		r, err := cp.Federation.ListClusters(ctx, &adminpb.ListClustersRequest{})
		leads := slices.ContainsFunc(r.GetClusters(), func(c *adminpb.Cluster) bool { return c.GetSelf() && c.GetRole() == "authority" })
		possible = leads && slices.ContainsFunc(r.GetClusters(), func(c *adminpb.Cluster) bool { return c.GetName() == name && !c.GetSelf() })
		if possible {
			carried, err = command.CarriedBy(ctx, cp.Federation, name)
		}
		hadRootKey := func(c *adminpb.Cluster) bool { return c.GetName() == name && c.GetHadRootKey() }
		if possible && slices.ContainsFunc(r.GetClusters(), hadRootKey) {
			g.Printer.Progressf("warning: cluster %s was the authority, so its eviction includes a forced root CA rotation: "+
				"long-lived connections close once in all clusters, members that are offline must rejoin, and programs outside the mesh, "+
				"such as Istio's proxies, need the new root CA", name)
		}
		return err
	})
	for _, line := range carried.Lines(name) {
		g.Printer.Progressf("warning: %s", line)
	}
	if err != nil || !possible || yes {
		return carried, err
	}
	if !terminal.IsTerminal(g.In) {
		return nil, hint.Wrap(hint.Code(fmt.Errorf("evict cluster %q: confirmation is required, but stdin is not a terminal", name), exit.CodeNotAllowed), "eviction cannot be undone; pass --yes to confirm")
	}
	g.Printer.Progressf("cluster %s is about to be evicted: its connections will close, and it can return only under another name", name)
	if err := g.Confirm(ctx, "evict it?"); err != nil {
		return nil, fmt.Errorf("cluster %s stays a member: %w", name, err)
	}
	return carried, nil
}

func trustedDocs(all []*adminpb.StillTrusting) []trustedDoc {
	return terminal.Map(all, func(s *adminpb.StillTrusting) trustedDoc {
		return trustedDoc{s.GetCluster(), terminal.Optional(s.GetProxy())}
	})
}

// stillTrusted is the error of a wait that ended too early; nil if nobody is left.
func stillTrusted(name string, by []trustedDoc, fix string) error {
	if len(by) == 0 {
		return nil
	}
	var who []string
	for _, t := range by {
		if t.Proxy != nil {
			who = append(who, *t.Proxy+" of "+t.Cluster)
		} else {
			who = append(who, "cluster "+t.Cluster)
		}
	}
	err := fmt.Errorf("these may still trust cluster %s: %s", name, terminal.Clean(hint.Several(who, mostNamed)))
	return exit.With(exit.Timeout, hint.Wrap(hint.Code(err, codeStillTrusted), fix))
}
