package cluster

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/controlplane/platform/backup"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/internal/terminal"
)

// confirmedDoc is one item that cluster confirm prints in JSON.
type confirmedDoc struct {
	Kind  string `json:"kind"` // root, member, link or machine
	Name  string `json:"name"`
	Grant string `json:"grant"`
}

func newClusterConfirm(g *command.Globals) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use:   "confirm",
		Short: "Confirm whom this cluster trusts after a restore",
		Long: `Lists the root CAs, members, links and enrolled machines that a restore cannot vouch for, and asks
whether to trust them. Before you confirm, exclude members with 'isthmus cluster block' and machines
with 'isthmus machine revoke'.`,
		Example: "  isthmus --context east cluster confirm",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			held, err := command.ConfirmRestore(c.Context(), g, yes)
			if err != nil {
				return err
			}
			doc, names := terminal.NewList("ConfirmedList", []confirmedDoc{}), []string{}
			for _, h := range held {
				doc.Items, names = append(doc.Items, confirmedDoc{h.GetKind(), h.GetName(), h.GetGrant()}), append(names, h.GetKind()+"/"+h.GetName())
			}
			return g.Printer.Print(terminal.View{Doc: doc, Names: names, Text: func(p *terminal.Printer) {
				if len(held) == 0 {
					p.Printf("nothing awaits a confirmation\n")
					return
				}
				p.Printf("the restore is confirmed\n")
			}})
		},
	}
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	return c
}

// agreeToTrust lists whom a backup trusts, and reports whether the user confirms that. It does not ask about the members of
// a backup whose authority is another cluster, unless there are machines too.
func agreeToTrust(ctx context.Context, g *command.Globals, a *backup.Archive) bool {
	var enrolled struct{ Machines map[string]json.RawMessage }
	_ = json.Unmarshal(a.Files["machines/machines.json"], &enrolled) // the control plane reports a damaged file
	d := newestDocument(a)
	if d == nil {
		return false
	}
	if !a.Authority && len(enrolled.Machines) == 0 {
		g.Printer.Progressf("the cluster trusts the other members when it has reached the authority cluster, %s", d.Authority().Name)
		return false
	}
	g.Printer.Progressf("the backup cannot know whether any of these was evicted, revoked or replaced after %s:",
		a.Created.Format(time.RFC3339))
	list := func(format string, args ...any) {
		g.Printer.Progressf("  %s", terminal.Clean(fmt.Sprintf(format, args...)))
	}
	for _, r := range d.Roots {
		list("root %s", r.ID)
	}
	for _, m := range d.Members {
		if string(m.Name) != a.Cluster {
			list("member %s: exports from %s", m.Name, cmp.Or(strings.Join(m.Namespaces, ","), "no namespace"))
		}
	}
	for _, l := range d.Links {
		list("link %s: trust domain %s", l.Name, l.Bundle.TrustDomain)
	}
	for _, name := range slices.Sorted(maps.Keys(enrolled.Machines)) {
		list("machine %s", name)
	}
	if command.AskToTrust(ctx, g) == nil {
		return true
	}
	g.Printer.Progressf("isthmus: warning: not confirmed; the cluster may reject those members, links and machines " +
		"until you start it and run: " +
		"isthmus cluster confirm")
	return false
}

// newestDocument returns the backup's federation document, or nil if it has no readable one.
func newestDocument(a *backup.Archive) *document.Sealed {
	newest := ""
	for name := range a.Files {
		if strings.HasPrefix(name, "federation/documents/") && strings.HasSuffix(name, ".document") {
			newest = max(newest, name) // the names sort as the versions do
		}
	}
	signed, err := document.Unmarshal(a.Files[newest])
	if err != nil {
		return nil
	}
	d, err := document.Stored(signed)
	if err != nil {
		return nil
	}
	return d
}
