package trust

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/trust/store"
)

// recoveryDoc says who could take the authority's place.
type recoveryDoc struct {
	RootIDs []string `json:"rootIds"`
	HeldBy  []string `json:"heldBy"`
}

func newTrustAuthority(g *command.Globals) *cobra.Command {
	c := &cobra.Command{Use: "authority", Short: "Back up, restore or transfer the authority", Example: "  isthmus --context east trust authority backup --out recovery.age"}
	c.AddCommand(newAuthorityBackup(g), newAuthorityRecovery(g), newAuthorityRestore(g), newAuthorityTransfer(g))
	return c
}

// backupDoc is what trust authority backup prints in JSON.
type backupDoc struct {
	File    string   `json:"file"`
	RootIDs []string `json:"rootIds"`
	Term    uint64   `json:"term"`
	Seq     uint64   `json:"seq"`
	// NextRootID is the root that the next rotation leads to, null while one is under way.
	NextRootID *string `json:"nextRootId"`
	// Passphrase is set in the first backup of a federation that was founded from Helm values.
	Passphrase string `json:"passphrase,omitempty"`
}

func newAuthorityBackup(g *command.Globals) *cobra.Command {
	var file string
	c := &cobra.Command{
		Use:   "backup --out FILE|-",
		Short: "Write an encrypted backup of the root CA keys",
		Long: `Writes a recovery file with the federation's root CA keys. The file is encrypted with the passphrase
from 'isthmus cluster init', or from the last eviction or 'isthmus trust authority recovery'. It
includes the next root CA, so it stays usable after one rotation.

If the federation was created from Helm values, the first backup also generates the passphrase and
prints it once. With --out -, the passphrase goes to stderr.

Members store a copy of the recovery file automatically, unless you chose the passphrase yourself.
If no member has a copy, 'isthmus trust rotate' requires a backup first.`,
		Example: "  isthmus --context east trust authority backup --out /mnt/safe/recovery.age",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if file == "" {
				return exit.Usagef("--out is required: the file to write, or - for stdout")
			}
			if file == "-" && g.Printer.Format != terminal.Table {
				return exit.Usagef("--out - writes the file to stdout and cannot be used with -o %s", g.Printer.Format)
			}
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				made, err := command.BackUp(ctx, &g.Printer, cp, file)
				// The text and document formats have a place for the passphrase; in all other cases it goes to stderr.
				if passphrase := made.GetPassphrase(); passphrase != "" && (err != nil || file == "-" || g.Printer.Format == terminal.Name) {
					g.Printer.Progressf("passphrase: %s", passphrase)
				}
				if err != nil || file == "-" {
					return err
				}
				doc := backupDoc{file, terminal.OrEmpty(made.GetRootIds()), made.GetTerm(), made.GetSeq(), terminal.Optional(made.GetNextRootId()), made.GetPassphrase()}
				return g.Printer.Print(terminal.View{Doc: doc, Names: []string{file}, Text: func(p *terminal.Printer) {
					p.Printf("%s holds the federation's root CA keys; store it off this machine, separately from its passphrase\n", file)
					if doc.Passphrase != "" {
						p.Printf("passphrase: %s\n", doc.Passphrase)
						p.Progressf("the passphrase is not shown again")
					} else {
						p.Progressf("to check your passphrase: isthmus trust authority restore --dry-run --from FILE --passphrase-file F")
					}
				}})
			})
		},
	}
	c.Flags().StringVar(&file, "out", "", "file to write, - for stdout")
	return c
}

// newRecoveryDoc is what trust authority recovery prints in JSON.
type newRecoveryDoc struct {
	File       string   `json:"file"`
	Passphrase string   `json:"passphrase,omitempty"`
	RootIDs    []string `json:"rootIds"`
	Term       uint64   `json:"term"`
	Seq        uint64   `json:"seq"`
	HeldBy     []string `json:"heldBy"`
}

func newAuthorityRecovery(g *command.Globals) *cobra.Command {
	var passphraseFile string
	c := &cobra.Command{
		Use:   "recovery",
		Short: "Change the passphrase of the recovery file",
		Long: `Generates a new passphrase, prints it once to stdout, and encrypts the recovery file with it.
Members receive the file, unless you supply your own passphrase, which could be guessed. Afterwards,
run 'isthmus trust authority backup': scheduled rotations wait for it.

Older recovery files still open with the old passphrase. If an old file and its passphrase may both
be compromised, also rotate the root CA.`,
		Example: "  isthmus --context east trust authority recovery > passphrase",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			passphrase, err := g.ReadSecret("passphrase", passphraseFile)
			if err != nil {
				return err
			}
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				r, err := cp.Trust.RenewRecovery(ctx, &adminpb.RenewRecoveryRequest{Passphrase: passphrase})
				if err != nil {
					return err
				}
				doc := newRecoveryDoc{r.GetFile(), r.GetPassphrase(), terminal.OrEmpty(r.GetRootIds()), r.GetTerm(), r.GetSeq(), terminal.OrEmpty(r.GetHeldBy())}
				return g.Printer.Print(terminal.View{Doc: doc, Names: []string{doc.File}, Text: func(p *terminal.Printer) {
					if doc.Passphrase != "" {
						p.Printf("%s\n", doc.Passphrase)
						p.Progressf("the passphrase is not shown again; the recovery file is held by %s", terminal.Clean(strings.Join(doc.HeldBy, ", ")))
						return
					}
					p.Progressf("the recovery file is %s, and no other cluster has a copy; back it up: isthmus trust authority backup --out FILE", terminal.Clean(doc.File))
				}})
			})
		},
	}
	c.Flags().StringVar(&passphraseFile, "passphrase-file", "", "file with your own passphrase, - for stdin (default: generate one)")
	return c
}

// restoredDoc is what trust authority restore prints in JSON.
type restoredDoc struct {
	Cluster          string       `json:"cluster"`
	Term             uint64       `json:"term"`
	Seq              uint64       `json:"seq"`
	Phase            string       `json:"phase"`
	RootIDs          []string     `json:"rootIds"`
	Heard            []string     `json:"heard"`
	Unheard          []string     `json:"unheard"`
	DroppedDocuments []droppedDoc `json:"droppedDocuments"`
}

type droppedDoc struct {
	Term   uint64 `json:"term"`
	Seq    uint64 `json:"seq"`
	Hash   string `json:"hash"`
	Change string `json:"change"`
}

func newAuthorityRestore(g *command.Globals) *cobra.Command {
	var from, passphraseFile string
	var dryRun bool
	request := &adminpb.RestoreAuthorityRequest{}
	c := &cobra.Command{
		Use:   "restore --passphrase-file F",
		Short: "Make this cluster the authority after the authority cluster is lost",
		Long: `Decrypts this cluster's copy of the recovery file, or the file in --from, and makes this cluster the
authority cluster. It continues from the newest federation document of any member, also during a
rotation. If the old authority cluster returns, it becomes an ordinary member.

The command fails while the current authority cluster is reachable. It also fails if no other member
is reachable, unless you pass --forward-only.

On an authority cluster that was restored from a backup, the command ends the wait for members that
are unreachable.

--dry-run only checks the file and the passphrase. It works on every member, also while the authority
cluster is running.`,
		Example: "  isthmus --context west trust authority restore --passphrase-file passphrase",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if passphraseFile == "" {
				return exit.Usagef("--passphrase-file is required: the file with the recovery passphrase, or - for stdin")
			}
			var err error
			if request.Passphrase, err = g.ReadSecret("passphrase", passphraseFile); err != nil {
				return err
			}
			if from != "" {
				if request.File, err = readRecovery(from); err != nil {
					return err
				}
			}
			if dryRun {
				return rehearse(c.Context(), g, request)
			}
			request.TimeoutMs = g.Timeout.Milliseconds()
			return command.Connected(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				ctx, cancel := context.WithTimeout(ctx, g.Timeout+restoreMargin)
				defer cancel()
				r, err := cp.Trust.RestoreAuthority(ctx, request)
				if err != nil {
					return err
				}
				defer command.OfferReview(c.Context(), g)
				return printRestored(&g.Printer, r)
			})
		},
	}
	c.Flags().StringVar(&from, "from", "", "recovery file (default: this cluster's copy)")
	c.Flags().StringVar(&passphraseFile, "passphrase-file", "", "file with the recovery passphrase, - for stdin")
	c.Flags().BoolVar(&request.ForwardOnly, "forward-only", false, "proceed even if no other member is reachable; a rotation in progress can then no longer be aborted")
	c.Flags().BoolVar(&dryRun, "dry-run", false, "check that the file and the passphrase would restore the authority, and change nothing")
	return c
}

// rehearsedDoc is what trust authority restore --dry-run prints in JSON.
type rehearsedDoc struct {
	DryRun  bool     `json:"dryRun"`
	RootIDs []string `json:"rootIds"`
}

func rehearse(ctx context.Context, g *command.Globals, r *adminpb.RestoreAuthorityRequest) error {
	request := &adminrpc.RehearseRecoveryRequest{File: r.GetFile(), Passphrase: r.GetPassphrase(), ForwardOnly: r.GetForwardOnly()}
	roots, err := command.RehearseRecovery(ctx, g, request)
	if err != nil {
		return err
	}
	return g.Printer.Print(terminal.View{Doc: rehearsedDoc{true, roots}, Names: roots, Text: func(p *terminal.Printer) {
		p.Printf("the recovery file and the passphrase would restore the authority; nothing was changed\n")
	}})
}

// restoreMargin is how much longer than the control plane this side waits, so that it hears why there was no answer in time.
const restoreMargin = 5 * time.Second

func readRecovery(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, hint.Code(fmt.Errorf("read the recovery file: %w", err), "unreadable_file")
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, store.MaxRecovery+1)) // one more: it is then refused as too long
	if err != nil {
		return nil, hint.Code(fmt.Errorf("read the recovery file: %w", err), "unreadable_file")
	}
	if len(data) == 0 {
		return nil, hint.Wrap(hint.Code(fmt.Errorf("the recovery file %s is empty", path), "recovery_damaged"), "pass another copy of the recovery file with --from")
	}
	return data, nil
}

func printRestored(p *terminal.Printer, r *adminpb.RestoreAuthorityResponse) error {
	doc := restoredDoc{
		Cluster: r.GetCluster(), Term: r.GetTerm(), Seq: r.GetSeq(), Phase: r.GetPhase(), RootIDs: terminal.OrEmpty(r.GetRootIds()),
		Heard: terminal.OrEmpty(r.GetHeard()), Unheard: terminal.OrEmpty(r.GetUnheard()), DroppedDocuments: []droppedDoc{},
	}
	for _, d := range r.GetDropped() {
		doc.DroppedDocuments = append(doc.DroppedDocuments, droppedDoc{d.GetTerm(), d.GetSeq(), d.GetHash(), d.GetChange()})
	}
	return p.Print(terminal.View{Doc: doc, Names: []string{"cluster/" + doc.Cluster}, Text: func(p *terminal.Printer) {
		p.Printf("cluster %s is now the authority, starting at document %d.%d\n", doc.Cluster, doc.Term, doc.Seq)
		if doc.Phase != "idle" {
			p.Printf("a root CA rotation continues in phase %s; to watch it: isthmus trust resume\n", doc.Phase)
		}
		if len(doc.Unheard) > 0 {
			p.Printf("unreachable: %s; changes known only to them are discarded when they reconnect\n", terminal.Clean(strings.Join(doc.Unheard, ", ")))
		}
		for _, d := range doc.DroppedDocuments {
			p.Printf("document %d.%d was discarded: %s\n", d.Term, d.Seq, terminal.Clean(d.Change))
		}
	}})
}
