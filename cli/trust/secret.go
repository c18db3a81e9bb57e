package trust

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/credential"
)

func newSecret(g *command.Globals, open command.Opener) *cobra.Command {
	c := &cobra.Command{Use: "secret", Short: "Manage TLS certificates for gateways and TLS origination", Example: "  isthmus --cluster east secret list"}
	create := &cobra.Command{Use: "create", Short: "Create or replace a secret", Example: "  isthmus --cluster east secret create tls myapp-tls --cert myapp.crt --key myapp.key"}
	create.AddCommand(newSecretTLS(g, secretStore{g, open}))
	c.AddCommand(create, newSecretList(g), newSecretDelete(g, secretStore{g, open}))
	return c
}

// secretDoc is one secret in JSON; the key is never shown.
type secretDoc struct {
	Name        string    `json:"name"`
	Namespace   string    `json:"namespace"`
	Type        string    `json:"type"`
	Hosts       []string  `json:"hosts"`
	NotAfter    time.Time `json:"notAfter"`
	Authorities bool      `json:"authorities"` // whether it can verify clients
	Fingerprint string    `json:"fingerprint"`
}

func docOfSecret(s *adminpb.Secret) secretDoc {
	return secretDoc{s.GetName(), s.GetNamespace(), "tls", terminal.OrEmpty(s.GetHosts()), time.Unix(s.GetNotAfterUnix(), 0).UTC(), s.GetAuthorities(), s.GetFingerprint()}
}

func newSecretTLS(g *command.Globals, store secretStore) *cobra.Command {
	var cert, key, ca string
	c := &cobra.Command{
		Use:   "tls NAME --cert FILE --key FILE",
		Short: "Store a certificate and key for use as a credentialName",
		Long: `Stores a certificate and key as a secret, which a Gateway or DestinationRule can name in
credentialName. A gateway reads the secrets of its own namespace. The default namespace of this
command is ` + mesh.SystemNamespace + `. An existing secret is replaced: new connections use the new
certificate, and open connections continue.

On Kubernetes, the command writes an ordinary Secret of type kubernetes.io/tls with your
credentials, as kubectl and cert-manager do.

Elsewhere, the control plane stores the secret in a file that only its Unix user can read. Sidecars
there can use a secret too: store it in the workloads' namespace (-n) and name it in a
DestinationRule with a workloadSelector. Only the selected sidecars receive the key.

The CAs of --ca verify the clients of a Gateway in MUTUAL or OPTIONAL_MUTUAL mode, or a
DestinationRule's server.`,
		Example: `  isthmus --cluster east secret create tls myapp-tls --cert myapp.crt --key myapp.key
  isthmus --cluster east secret create tls partner --cert client.crt --key client.key --ca partner-ca.crt -n shop`,
		Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			var files credential.Files
			for _, f := range []struct {
				path string
				into *[]byte
			}{{cert, &files.Chain}, {key, &files.Key}, {ca, &files.CA}} {
				if f.path == "" {
					continue
				}
				var err error
				if *f.into, err = readSecretFile(f.path); err != nil {
					return err
				}
			}
			s, err := store.create(c.Context(), args[0], files)
			if err != nil {
				return err
			}
			return g.Printer.Print(terminal.View{Doc: docOfSecret(s), Names: []string{"secret/" + s.GetName()}, Text: func(p *terminal.Printer) {
				done := "created"
				if s.GetReplaced() {
					done = "replaced"
				}
				p.Printf("%s secret %s/%s: %s, expires %s\n", done, s.GetNamespace(), s.GetName(), cmp.Or(strings.Join(s.GetHosts(), ", "), "no hosts"), time.Unix(s.GetNotAfterUnix(), 0).UTC().Format(time.RFC3339))
				if s.GetNamespace() != mesh.SystemNamespace && !g.InKubernetes() {
					p.Progressf("only workloads in %s that a DestinationRule selects can use this secret; gateways read secrets from %s, so omit -n for a gateway", s.GetNamespace(), mesh.SystemNamespace)
				}
			}})
		},
	}
	c.Flags().StringVar(&cert, "cert", "", "PEM file with the certificate and its chain (required)")
	c.Flags().StringVar(&key, "key", "", "PEM file with the private key (required)")
	c.Flags().StringVar(&ca, "ca", "", "PEM file with the CA certificates that verify the peer")
	for _, name := range []string{"cert", "key"} {
		command.Must(c.MarkFlagRequired(name))
	}
	return c
}

// maxSecretFile is more than a control plane takes, in bytes.
const maxSecretFile = 1 << 20

func readSecretFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, hint.Wrap(fmt.Errorf("read a secret: %w", err), "pass the path of a readable file")
	}
	defer f.Close()
	raw, err := io.ReadAll(io.LimitReader(f, maxSecretFile+1))
	if err != nil {
		return nil, fmt.Errorf("read a secret: %w", err)
	}
	if len(raw) > maxSecretFile {
		return nil, hint.Wrap(fmt.Errorf("read a secret: %s is larger than %d bytes", path, maxSecretFile), "pass a file that contains only the certificate or the key")
	}
	return raw, nil
}

func newSecretList(g *command.Globals) *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List certificates without their keys; on Kubernetes, those that gateways use",
		Example: "  isthmus --cluster east secret list",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return command.WithClient(c.Context(), g, func(ctx context.Context, cp command.Client) error {
				response, err := cp.Secrets.ListSecrets(ctx, &adminpb.ListSecretsRequest{})
				if err != nil {
					return err
				}
				doc := terminal.NewList("SecretList", []secretDoc{})
				var names []string
				for _, s := range response.GetSecrets() {
					if g.Namespace == "" || s.GetNamespace() == g.Namespace {
						doc.Items = append(doc.Items, docOfSecret(s))
						names = append(names, "secret/"+s.GetName())
					}
				}
				return g.Printer.Print(terminal.View{Doc: doc, Names: names, Text: func(p *terminal.Printer) {
					grid := terminal.NewGrid("NAMESPACE", "NAME", "HOSTS", "CLIENTS", "EXPIRES")
					for _, s := range doc.Items {
						clients := "-"
						if s.Authorities {
							clients = "verified"
						}
						grid.Row(s.Namespace, s.Name, strings.Join(s.Hosts, ","), clients, s.NotAfter.Format(time.RFC3339))
					}
					grid.Print(p, "no secrets")
				}})
			})
		},
	}
}

func newSecretDelete(g *command.Globals, store secretStore) *cobra.Command {
	return &cobra.Command{
		Use:     "delete NAME",
		Short:   "Delete a secret; outside Kubernetes, gateways stop serving the hosts that use it",
		Example: "  isthmus --cluster east secret delete myapp-tls",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := store.delete(c.Context(), args[0]); err != nil {
				return err
			}
			doc := map[string]any{"name": args[0], "deleted": true}
			return g.Printer.Print(terminal.View{Doc: doc, Names: []string{"secret/" + args[0]}, Text: func(p *terminal.Printer) { p.Printf("deleted secret %s\n", args[0]) }})
		},
	}
}
