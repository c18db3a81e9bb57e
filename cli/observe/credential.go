package observe

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// credentialDoc is what a program elsewhere has to read telemetry with.
type credentialDoc struct {
	Name    string    `json:"name"`
	Serial  string    `json:"serial"`
	Created time.Time `json:"created"`
	Ends    time.Time `json:"ends"`
}

func docOfCredential(c *adminpb.Credential) credentialDoc {
	return credentialDoc{c.GetName(), c.GetSerial(), time.Unix(c.GetCreatedUnix(), 0).UTC(), time.Unix(c.GetEndsUnix(), 0).UTC()}
}

// issuedDoc is a new one, and where it is.
type issuedDoc struct {
	credentialDoc
	Dir     string  `json:"dir"`
	Address *string `json:"address"` // HOST:PORT; null: the control plane does not listen
}

func newCredential(g *command.Globals) *cobra.Command {
	var out string
	var ttl time.Duration
	c := &cobra.Command{
		Use:   "credential NAME --out DIR",
		Short: "Create a client certificate for reading metrics remotely",
		Long: `Writes a key and a read-only client certificate for the APIs of 'isthmus observe serve' to a new
directory, with the server's CA certificate and a Prometheus scrape configuration.

The control plane must run with --observe-listen HOST:PORT. To renew a credential, create another
with the same name; the old one stays valid.`,
		Example: "  isthmus --context east observe credential grafana --out grafana-credential",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if out == "" {
				return exit.Usagef("--out is required: the directory to write the credential to")
			}
			if ttl < time.Minute {
				return exit.Usagef("--ttl %v is less than a minute", ttl)
			}
			if err := checkEmpty(out); err != nil {
				return err
			}
			key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
			if err != nil {
				return err
			}
			pub, err := x509.MarshalPKIXPublicKey(key.Public())
			if err != nil {
				return err
			}
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				r, err := cp.Observers.IssueCredential(ctx, &adminpb.IssueCredentialRequest{Name: args[0], PublicKey: pub, TtlSeconds: int64(ttl.Seconds())})
				if err != nil {
					return err
				}
				if err := writeCredential(out, key, r); err != nil {
					return hint.Wrapf(fmt.Errorf("write credential %s: %w", args[0], err), "revoke it with 'isthmus observe credential revoke %s', then choose another --out", args[0])
				}
				return printIssued(&g.Printer, out, r)
			})
		},
	}
	c.Flags().StringVar(&out, "out", "", "new or empty directory to write the files to (required)")
	c.Flags().DurationVar(&ttl, "ttl", 30*24*time.Hour, "lifetime of the certificate")
	c.AddCommand(newCredentialList(g), newCredentialRevoke(g))
	return c
}

// checkEmpty refuses a folder that has something in it: a key that is replaced by mistake is gone.
func checkEmpty(dir string) error {
	entries, err := os.ReadDir(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("check --out: %w", err)
	case len(entries) > 0:
		return hint.Wrap(hint.Code(fmt.Errorf("%s is not empty", dir), "exists"), "choose a new directory; existing files are never overwritten")
	}
	return nil
}

// Files of a credential.
const (
	clientCertificate = "client.crt"
	clientKey         = "client.key"
	serverAuthority   = "ca.crt"
	prometheusJob     = "prometheus.yaml"
)

func writeCredential(dir string, key *ecdsa.PrivateKey, r *adminpb.IssueCredentialResponse) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	for _, f := range []struct {
		name string
		mode fs.FileMode
		data []byte
	}{
		{clientKey, 0o600, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})}, {clientCertificate, 0o644, r.GetCertificate()},
		{serverAuthority, 0o644, r.GetAuthority()}, {prometheusJob, 0o644, []byte(jobOf(r))},
	} {
		file, err := os.OpenFile(filepath.Join(dir, f.name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, f.mode)
		if err != nil {
			return err
		}
		_, err = file.Write(f.data)
		if err := errors.Join(err, file.Close()); err != nil {
			return err
		}
	}
	return nil
}

// unknownAddress stands where the control plane does not listen yet.
const unknownAddress = "HOST:PORT"

func listensAt(r *adminpb.IssueCredentialResponse) string {
	if r.GetAddress() == "" {
		return unknownAddress
	}
	return r.GetAddress()
}

// jobOf is a configuration of Prometheus that reads calls and the control plane's own metrics. It finds the files beside itself.
func jobOf(r *adminpb.IssueCredentialResponse) string {
	common := fmt.Sprintf(`    scheme: https
    tls_config: {ca_file: %s, cert_file: %s, key_file: %s, server_name: %s}
    static_configs: [{targets: [%s]}]
`, serverAuthority, clientCertificate, clientKey, r.GetServerName(), strconv.Quote(listensAt(r)))
	return `# prometheus --config.file=` + prometheusJob + `
global: {scrape_interval: 15s}
scrape_configs:
  - job_name: isthmus
    metrics_path: /federate
    honor_labels: true
    params: {"match[]": ['{__name__=~"istio_.*|isthmus_.*"}']}
` + common + "  - job_name: isthmus-controlplane\n" + common
}

func printIssued(p *terminal.Printer, dir string, r *adminpb.IssueCredentialResponse) error {
	doc := issuedDoc{docOfCredential(r.GetCredential()), dir, terminal.Optional(r.GetAddress())}
	return p.Print(terminal.View{Doc: doc, Names: []string{"credential/" + doc.Name}, Text: func(p *terminal.Printer) {
		p.Printf("credential %s is in %s and is valid until %s\n", doc.Name, dir, doc.Ends.Format(time.RFC3339))
		if doc.Address == nil {
			p.Progressf("this control plane does not serve remote clients yet: start it with --observe-listen HOST:PORT")
		}
		host, port, err := net.SplitHostPort(listensAt(r))
		if err != nil {
			return
		}
		at := func(name string) string { return filepath.Join(dir, name) }
		p.Printf("try it: curl --cacert %s --cert %s --key %s --connect-to %s:%s:%s:%s https://%s:%s/metrics\n",
			at(serverAuthority), at(clientCertificate), at(clientKey), r.GetServerName(), port, host, port, r.GetServerName(), port)
	}})
}

func newCredentialList(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Short:   "List valid credentials",
		Example: "  isthmus --context east observe credential list",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				r, err := cp.Observers.ListCredentials(ctx, &adminpb.ListCredentialsRequest{})
				if err != nil {
					return err
				}
				doc := terminal.NewList("CredentialList", terminal.Map(r.GetCredentials(), docOfCredential))
				names := terminal.Map(doc.Items, func(d credentialDoc) string { return "credential/" + d.Name })
				return g.Printer.Print(terminal.View{Doc: doc, Names: names, Text: func(p *terminal.Printer) {
					grid := terminal.NewGrid("NAME", "CREATED", "EXPIRES", "SERIAL")
					for _, d := range doc.Items {
						grid.Row(d.Name, d.Created.Format(time.RFC3339), d.Ends.Format(time.RFC3339), d.Serial)
					}
					grid.Print(p, "no credentials")
				}})
			})
		},
	}
}

func newCredentialRevoke(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use:     "revoke NAME",
		Short:   "Revoke all credentials with the given name and close their connections",
		Example: "  isthmus --context east observe credential revoke grafana",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				r, err := cp.Observers.RevokeCredential(ctx, &adminpb.RevokeCredentialRequest{Name: args[0]})
				if err != nil {
					return err
				}
				return g.Printer.Print(terminal.View{
					Doc: map[string]any{"name": args[0], "revoked": r.GetRevoked()}, Names: []string{"credential/" + args[0]},
					Text: func(p *terminal.Printer) { p.Printf("revoked %d of %s\n", r.GetRevoked(), args[0]) },
				})
			})
		},
	}
}
