package trust

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/trust/crosscert"
)

func newTrustRoot(g *command.Globals) *cobra.Command {
	c := &cobra.Command{
		Use: "root", Short: "Have a corporate CA certify the root CA", Example: "  isthmus --context east trust root csr > root.csr",
	}
	c.AddCommand(newRootCSR(g), newRootImport(g), newRootCertify(g), newRootRemove(g), newRootRetry(g))
	return c
}

// withRoots connects to the control plane and calls fn within --timeout.
func withRoots(ctx context.Context, g *command.Globals, fn func(context.Context, adminrpc.RootCertificationClient) error) error {
	ctx, cancel := context.WithTimeout(ctx, g.Timeout)
	defer cancel()
	conn, err := g.Connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	return fn(ctx, adminrpc.NewRootCertificationClient(conn))
}

type csrDoc struct {
	RootID     string `json:"rootId"`
	Subject    string `json:"subject"`
	KeyID      string `json:"keyId"`
	PathLength uint32 `json:"pathLength"`
	CSR        string `json:"csr"`
}

func newRootCSR(g *command.Globals) *cobra.Command {
	var request adminrpc.CreateRootCSRRequest
	c := &cobra.Command{
		Use:   "csr",
		Short: "Print a certificate request for the root CA",
		Long: `Prints a PEM request for the root CA's name and key. The corporate CA must copy its subject, subject
key identifier, name constraints and key usages. Run this command on the authority cluster.`,
		Example: "  isthmus --context east trust root csr > root.csr",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return withRoots(c.Context(), g, func(ctx context.Context, roots adminrpc.RootCertificationClient) error {
				r, err := roots.CreateRootCSR(ctx, &request)
				if err != nil {
					return err
				}
				doc := csrDoc{r.GetRootId(), r.GetSubject(), r.GetKeyId(), r.GetPathLength(), string(r.GetCsr())}
				return g.Printer.Print(terminal.View{Doc: doc, Names: []string{"root/" + doc.RootID}, Text: func(p *terminal.Printer) {
					p.Progressf("root %s needs a CA certificate with the subject %s and the subject key identifier %s", doc.RootID, doc.Subject, doc.KeyID)
					p.Progressf("request a path length of %d; the minimum is %d", doc.PathLength+1, doc.PathLength)
					p.Progressf("have the CA copy the name constraints and key usages, which limit it to TLS and the federation's SPIFFE IDs")
					p.Printf("%s", doc.CSR)
				}})
			})
		},
	}
	c.Flags().StringVar(&request.RootId, "root", "", "ID of the root CA (default: the new root during a rotation, otherwise the active one)")
	return c
}

type importDoc struct {
	RootID        string   `json:"rootId"`
	Issuer        string   `json:"issuer"`
	CorporateRoot string   `json:"corporateRoot"`
	NotAfter      *string  `json:"notAfter"`
	Warnings      []string `json:"warnings"`
}

func newRootImport(g *command.Globals) *cobra.Command {
	var files []string
	var force bool
	c := &cobra.Command{
		Use:   "import -f FILE",
		Short: "Import the root CA's certificate from a corporate CA",
		Long: `Verifies the issued certificate and its chain up to the corporate root, and sends them to all
members. Workloads then present them. The files may be PEM, DER or PKCS#7, in any order. A rotation
that waits for this certificate continues. Run this command on the authority cluster.`,
		Example: "  isthmus --context east trust root import -f root.crt -f corporate-chain.p7b",
		Args:    cobra.ArbitraryArgs, // a shell puts all but the first match of -f *.crt here
		RunE: func(c *cobra.Command, args []string) error {
			if len(files) == 0 {
				return exit.Usagef("pass the issued certificate and its chain with -f FILE")
			}
			ders, err := readCertificates(g, slices.Concat(files, args))
			if err != nil {
				return err
			}
			return withRoots(c.Context(), g, func(ctx context.Context, roots adminrpc.RootCertificationClient) error {
				return importChain(ctx, g, roots, ders, force)
			})
		},
	}
	c.Flags().StringArrayVarP(&files, "filename", "f", nil, "file with certificates, - for stdin; repeatable")
	c.Flags().BoolVar(&force, "force", false, "replace another CA's certificate even during a move from Istio")
	return c
}

func importChain(ctx context.Context, g *command.Globals, roots adminrpc.RootCertificationClient, ders [][]byte, force bool) error {
	r, err := roots.ImportRootChain(ctx, &adminrpc.ImportRootChainRequest{Certificates: ders, Force: force})
	if err != nil {
		return err
	}
	doc := importDoc{r.GetRootId(), r.GetIssuer(), r.GetCorporateRoot(), stamp(r.GetNotAfterUnix()), terminal.OrEmpty(r.GetWarnings())}
	return g.Printer.Print(terminal.View{Doc: doc, Names: []string{"root/" + doc.RootID}, Text: func(p *terminal.Printer) {
		p.Printf("root %s is certified by %s under %s until %s\n",
			doc.RootID, terminal.Clean(doc.Issuer), terminal.Clean(doc.CorporateRoot), orDash(doc.NotAfter))
		for _, warning := range doc.Warnings {
			p.Progressf("warning: %s", terminal.Clean(warning))
		}
	}})
}

// readCertificates returns only the certificates of the files, so that a private key in them stays on this machine.
func readCertificates(g *command.Globals, files []string) (ders [][]byte, err error) {
	for _, file := range files {
		data, err := g.ReadMost(file, crosscert.MaxBytes)
		if err != nil {
			return nil, hint.Code(fmt.Errorf("read certificates: %w", err), "unreadable_file")
		}
		certs, err := crosscert.Read(data)
		if err != nil {
			return nil, hint.Code(fmt.Errorf("read %s: %w", file, err), "invalid_certificate")
		}
		ders = append(ders, crosscert.DER(certs)...)
	}
	return ders, nil
}

func newRootRemove(g *command.Globals) *cobra.Command {
	var yes, force bool
	c := &cobra.Command{
		Use:   "remove",
		Short: "Stop using a corporate CA",
		Long: `Removes the corporate certificates of all root CAs. Rotations no longer wait for one. Clients that
trust only the corporate root then reject workloads. Those include Istio's proxies, so a federation of
several clusters refuses while a member's trustIstio depends on the certificate.`,
		Example: "  isthmus --context east trust root remove",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			const effect = "clients that trust only the corporate root will reject workloads"
			if !yes && !terminal.IsTerminal(g.In) {
				return hint.Wrap(hint.Code(errors.New(effect), exit.CodeNotAllowed), "pass --yes to continue")
			}
			if !yes {
				if err := g.Confirm(c.Context(), effect+"; continue?"); err != nil {
					return err
				}
			}
			return withRoots(c.Context(), g, func(ctx context.Context, roots adminrpc.RootCertificationClient) error {
				if _, err := roots.RemoveRootChains(ctx, &adminrpc.RemoveRootChainsRequest{Force: force}); err != nil {
					return err
				}
				return g.Printer.Print(terminal.View{Doc: struct{}{}, Text: func(p *terminal.Printer) {
					p.Printf("the root CAs are now only self-signed\n")
				}})
			})
		},
	}
	c.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	c.Flags().BoolVar(&force, "force", false, "continue even if a member moves from Istio, or does not respond")
	return c
}
