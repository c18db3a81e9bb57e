package admin

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/remoteadmin"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// usualListen is the --admin-listen that the package's configuration file suggests.
const usualListen = ":15016"

// createdDoc is what `admin credential create` prints with -o json.
type createdDoc struct {
	credentialDoc
	File    string `json:"file"`
	Address string `json:"address"`
}

// creation holds the flags of `admin credential create`.
type creation struct {
	g            *command.Globals
	out, address string
	ttl          time.Duration
	readOnly     bool
}

func newCreate(g *command.Globals) *cobra.Command {
	o := &creation{g: g}
	c := &cobra.Command{
		Use:   "create NAME --out FILE",
		Short: "Create a credential file for the CLI and the dashboard on another machine",
		Long: `Writes a new private key, its certificate and the control plane's address to one file. On another
machine, pass the file as --credential or set ISTHMUS_CREDENTIAL.

The control plane must run with --admin-listen HOST:PORT. Give each person or program its own
credential, because the audit log records the name. To renew a credential, create another with the
same name. The old one stays valid until it expires.

A credential that is created with another one expires no later than that one, and is revoked with it.`,
		Example: "  isthmus admin credential create alice --out alice.json\n  isthmus admin credential create wall --read-only --address cp.example.com:15016 --out wall.json",
		Args:    cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if err := o.check(); err != nil {
				return err
			}
			return withCredentials(c.Context(), g, func(ctx context.Context, cp adminrpc.AdminCredentialsClient) error { return o.create(ctx, cp, args[0]) })
		},
	}
	c.Flags().StringVar(&o.out, "out", "", "new file to write, - for stdout (required)")
	c.Flags().DurationVar(&o.ttl, "ttl", 30*24*time.Hour, "lifetime of the credential, at most 8784h")
	c.Flags().BoolVar(&o.readOnly, "read-only", false, "allow only commands that change nothing")
	c.Flags().StringVar(&o.address, "address", "", "HOST:PORT at which the client reaches the control plane (default: from its --admin-listen and host name)")
	return c
}

func (o *creation) check() error {
	switch {
	case o.out == "":
		return exit.Usagef("--out is required: the file to write the credential to")
	case o.out == "-" && o.g.Printer.Format != terminal.Table:
		return exit.Usagef("--out - writes the credential to stdout, so it cannot be used with -o")
	case o.ttl < time.Minute:
		return exit.Usagef("--ttl %v is less than a minute", o.ttl)
	}
	if err := remoteadmin.CheckAddress(o.address); o.address != "" && err != nil {
		return exit.Usagef("--address: %v", err)
	}
	if _, err := os.Lstat(o.out); o.out != "-" && !errors.Is(err, fs.ErrNotExist) {
		if err != nil {
			return hint.Code(fmt.Errorf("check --out: %w", err), "unwritable_file")
		}
		return hint.Wrap(hint.Code(fmt.Errorf("%s exists", o.out), "exists"), "choose another --out; an existing file is never overwritten")
	}
	return nil
}

// findAddress prefers --address, then the address by which this client reaches the control plane, then the control plane's own.
func (o *creation) findAddress(ctx context.Context, cp adminrpc.AdminCredentialsClient) (string, error) {
	list, err := cp.ListAdminCredentials(ctx, &adminpb.ListAdminCredentialsRequest{})
	if err != nil {
		return "", err
	}
	var used string
	if file := o.g.CredentialFile(); file != "" {
		own, err := remoteadmin.Load(file)
		if err != nil {
			return "", err
		}
		used = own.Address
	}
	if list.GetAddress() == "" {
		const fix = "add --admin-listen " + usualListen + " to ISTHMUS_OPTIONS in /etc/isthmus/controlplane.conf, then run: sudo systemctl restart isthmus-controlplane"
		if o.address == "" {
			return "", hint.Wrap(hint.Code(errors.New("the control plane does not serve remote administration"), "not_listening"), fix)
		}
		o.g.Printer.Progressf("the control plane does not serve remote administration yet: %s", fix)
	}
	return cmp.Or(o.address, used, list.GetAddress()), nil
}

func (o *creation) create(ctx context.Context, cp adminrpc.AdminCredentialsClient, name string) error {
	address, err := o.findAddress(ctx, cp)
	if err != nil {
		return err
	}
	pub, key, err := newKey()
	if err != nil {
		return err
	}
	r, err := cp.CreateAdminCredential(ctx, &adminpb.CreateAdminCredentialRequest{Name: name, PublicKey: pub, TtlSeconds: int64(o.ttl.Seconds()), ReadOnly: o.readOnly})
	if err != nil {
		return err
	}
	doc := createdDoc{docOf(r.GetCredential()), o.out, address}
	data, err := remoteadmin.File{Name: name, Address: address, CA: string(r.GetCa()), Certificate: string(r.GetCertificate()), Key: key}.Encode()
	if err == nil {
		err = command.WritePrivate(&o.g.Printer, o.out, data)
	}
	if err != nil {
		fix := "choose another --out; the credential was revoked"
		if _, err := cp.RevokeAdminCredential(ctx, &adminpb.RevokeAdminCredentialRequest{Name: doc.Serial}); err != nil {
			fix = "choose another --out, and run: isthmus admin credential revoke " + doc.Serial
		}
		return hint.Wrap(hint.Code(fmt.Errorf("write the credential to %s: %w", o.out, err), "unwritable_file"), fix)
	}
	if doc.Expires.Sub(doc.Created) < o.ttl-time.Minute && o.g.CredentialFile() != "" {
		o.g.Printer.Progressf("the credential expires with the one that created it; " +
			"for a longer lifetime, create it on the control plane's machine")
	}
	if o.out == "-" {
		return nil
	}
	return o.g.Printer.Print(terminal.View{Doc: doc, Names: []string{"credential/" + name}, Text: func(p *terminal.Printer) {
		p.Printf("%s gives %s %s access to %s until %s\n", o.out, name, doc.access(), address, doc.Expires.Format(time.RFC3339))
		p.Progressf("copy it to the other machine, and try: isthmus --credential %s check", o.out)
	}})
}

// newKey returns a public key as PKIX and its private key as PEM.
func newKey() (public []byte, private string, err error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, "", err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, "", err
	}
	public, err = x509.MarshalPKIXPublicKey(key.Public())
	return public, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})), err
}
