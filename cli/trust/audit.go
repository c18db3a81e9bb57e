package trust

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/terminal"
)

// auditDoc is one entry of trust audit in JSON. Time is null and the hash empty where an item stands for entries that are
// missing ("gap") or cannot be read ("damaged").
type auditDoc struct {
	Seq    uint64            `json:"seq"`
	Time   *time.Time        `json:"time"`
	Actor  string            `json:"actor"`
	Action string            `json:"action"`
	Object string            `json:"object"`
	Detail map[string]string `json:"detail"`
	Hash   string            `json:"hash"`
}

func newTrustAudit(g *command.Globals) *cobra.Command {
	request := &adminpb.AuditRequest{}
	c := &cobra.Command{
		Use:   "audit",
		Short: "Show the federation's audit log",
		Long: `Lists join tokens, joins, evictions, links, rotations, restores and alarms, oldest first. Every
member holds the same log. The detail "user" names who requested an action, and "userVerified" is
false if only the CLI vouches for that name.

--verify fails if an entry was changed or removed. If entries were lost when another member took
over as the authority cluster, the log shows a "gap" in their place.`,
		Example: "  isthmus --context east trust audit --verify",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				response, err := cp.Trust.Audit(ctx, request)
				if err != nil {
					return err
				}
				doc := terminal.NewList("AuditList", terminal.Map(response.GetItems(), newAuditDoc))
				names := terminal.Map(doc.Items, func(d auditDoc) string { return fmt.Sprint("audit/", d.Seq) })
				return g.Printer.Print(terminal.View{Doc: doc, Names: names, Text: func(p *terminal.Printer) { printAudit(p, doc.Items) }})
			})
		},
	}
	c.Flags().Uint64Var(&request.Since, "since", 0, "start at this sequence number")
	c.Flags().BoolVar(&request.Verify, "verify", false, "verify the integrity of every entry")
	c.Flags().BoolVar(&request.Own, "own", false, "show this cluster's local audit log instead")
	return c
}

func newAuditDoc(i *adminpb.AuditItem) auditDoc {
	doc := auditDoc{Seq: i.GetSeq(), Actor: i.GetActor(), Action: i.GetAction(), Object: i.GetObject(), Detail: i.GetDetail(), Hash: i.GetHash()}
	if i.GetTimeUnixMs() != 0 {
		at := time.UnixMilli(i.GetTimeUnixMs()).UTC()
		doc.Time = &at
	}
	if doc.Detail == nil {
		doc.Detail = map[string]string{}
	}
	return doc
}

func printAudit(p *terminal.Printer, items []auditDoc) {
	grid := terminal.NewGrid("SEQ", "TIME", "ACTOR", "ACTION", "OBJECT", "DETAIL")
	for _, i := range items {
		at, detail := "", []string{}
		if i.Time != nil {
			at = i.Time.Format(time.RFC3339)
		}
		for _, name := range slices.Sorted(maps.Keys(i.Detail)) {
			detail = append(detail, name+"="+i.Detail[name])
		}
		grid.Row(strconv.FormatUint(i.Seq, 10), at, i.Actor, i.Action, i.Object, strings.Join(detail, " "))
	}
	grid.Print(p, "no entries")
}
