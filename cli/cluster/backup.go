package cluster

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/api/rpc/rpcerror"
	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/controlplane/platform/backup"
	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// The data directory and the admin socket of the packaged control plane.
const (
	defaultDataDir = "/var/lib/isthmus"
	defaultSocket  = "/run/isthmus/admin.sock"
)

// backupDoc is what cluster backup and cluster restore print with -o json.
type backupDoc struct {
	backup.Manifest
	File    string `json:"file"`
	DataDir string `json:"dataDir,omitempty"`
}

func (d backupDoc) subject() string {
	if d.Cluster == "" {
		return fmt.Sprintf("a cluster in no federation (objects: %d)", d.Objects)
	}
	return fmt.Sprintf("cluster %s of %s (objects: %d)", terminal.Clean(d.Cluster), terminal.Clean(d.Federation), d.Objects)
}

func readPassphrase(g *command.Globals, file string) (string, error) {
	if g.KubernetesByFlag() {
		return "", backup.OnKubernetes()
	}
	if file == "" {
		return "", exit.Usagef("--passphrase-file is required: the file with the backup's passphrase, or - for stdin")
	}
	return g.ReadSecret("passphrase", file)
}

func newClusterBackup(g *command.Globals) *cobra.Command {
	var out, passphraseFile string
	c := &cobra.Command{
		Use:   "backup --out FILE --passphrase-file F",
		Short: "Save the state of a control plane on a plain machine to an encrypted file",
		Long: `Saves a running control plane's whole state to one file, encrypted with age. The passphrase does not
leave this machine. An existing file is replaced only when the new one is complete.

The file contains the cluster's CA key, and on the authority cluster the root CA key. On Kubernetes,
back up the state Secrets instead.`,
		Example: "  isthmus cluster backup --out west.backup --passphrase-file passphrase",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if out == "" {
				return exit.Usagef("--out is required: the file to write, or - for stdout")
			}
			if out == "-" && g.Printer.Format != terminal.Table {
				return exit.Usagef("--out - writes the file to stdout and cannot be used with -o %s", g.Printer.Format)
			}
			passphrase, err := readPassphrase(g, passphraseFile)
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(c.Context(), g.Patience(c, 5*time.Minute))
			defer cancel()
			archive, err := download(ctx, g)
			if err != nil {
				return err
			}
			return save(g, archive, out, passphrase)
		},
	}
	c.Flags().StringVar(&out, "out", "", "file to write, - for stdout (required)")
	c.Flags().StringVar(&passphraseFile, "passphrase-file", "", "file with the passphrase that encrypts the backup, - for stdin (required)")
	return c
}

// download returns the unencrypted archive, which is never written to a disk.
func download(ctx context.Context, g *command.Globals) ([]byte, error) {
	conn, err := g.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	stream, err := adminrpc.NewBackupsClient(conn).BackupCluster(ctx, &adminpb.BackupClusterRequest{})
	if err != nil {
		return nil, rpcerror.Error(err)
	}
	var archive []byte
	err = command.EachCluster(stream, func(part *adminpb.BackupClusterPart) error {
		if archive = append(archive, part.GetData()...); len(archive) > backup.MaxBytes {
			return fmt.Errorf("the backup exceeds %d MiB", backup.MaxBytes>>20)
		}
		return nil
	})
	return archive, err
}

func save(g *command.Globals, archive []byte, out, passphrase string) error {
	manifest, err := backup.ReadManifest(bytes.NewReader(archive))
	if err != nil {
		return fmt.Errorf("read the control plane's response: %w", err)
	}
	file, err := backup.Encrypt(archive, passphrase, backup.WorkFactor)
	if err != nil {
		return fmt.Errorf("encrypt the backup: %w", err)
	}
	if err := command.WritePrivate(&g.Printer, out, file); err != nil {
		return hint.Wrap(hint.Code(fmt.Errorf("write the backup to %s: %w", out, err), "unwritable_file"), "set --out to a file in a writable directory with free space")
	}
	if out == "-" {
		return nil
	}
	doc := backupDoc{Manifest: manifest, File: out}
	return g.Printer.Print(terminal.View{Doc: doc, Names: []string{out}, Text: func(p *terminal.Printer) {
		p.Printf("saved %s to %s\n", doc.subject(), out)
		p.Progressf("the file contains private keys; store it off the control plane's machine, separately from its passphrase")
	}})
}

func newClusterRestore(g *command.Globals) *cobra.Command {
	var from, passphraseFile, dataDir string
	var keepCredentials, yes bool
	c := &cobra.Command{
		Use:   "restore --from FILE --passphrase-file F",
		Short: "Restore a backup into the empty data directory of a stopped control plane",
		Long: `Unpacks a file from 'isthmus cluster backup' into the data directory on this machine. The control
plane must be stopped, and the directory must be empty. The files get the owner of the directory.
If the command fails, it changes nothing.

At its next start the control plane catches up with the federation, and revokes the backup's tokens
and credentials. Never run the old control plane and the restored one at the same time.

The backup lacks later evictions and revoked machines. For the authority cluster, and for a cluster
with enrolled machines, the command lists whom the backup trusts and asks. Without a terminal or
--yes, the cluster rejects them until 'isthmus cluster confirm'. Any other cluster trusts the members
when it has reached the authority cluster.`,
		Example: "  isthmus cluster restore --from west.backup --passphrase-file passphrase",
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			switch {
			case from == "":
				return exit.Usagef("--from is required: the backup file, or - for stdin")
			case from == "-" && passphraseFile == "-":
				return exit.Usagef("--from and --passphrase-file cannot both be stdin")
			case g.Credential != "" || g.Admin != "" || g.Cluster != "" || c.Flags().Changed("dir"):
				return hint.Wrap(exit.Usagef("a restore works on a directory of this machine, so it takes no --credential, --admin, --cluster or --dir"),
					"run it on the control plane's machine, and name the directory with --data-dir")
			}
			passphrase, err := readPassphrase(g, passphraseFile)
			if err != nil {
				return err
			}
			archive, err := openBackup(g, from, passphrase)
			if err != nil {
				return err
			}
			if err := checkStopped(dataDir); err != nil {
				return err
			}
			archive.Confirmed = yes || agreeToTrust(c.Context(), g, archive)
			if err := c.Context().Err(); err != nil {
				return err
			}
			if err := archive.Restore(dataDir, keepCredentials, time.Now()); err != nil {
				return err
			}
			return printRestored(&g.Printer, backupDoc{archive.Manifest, from, dataDir}, keepCredentials)
		},
	}
	c.Flags().StringVar(&from, "from", "", "backup file, - for stdin (required)")
	c.Flags().StringVar(&passphraseFile, "passphrase-file", "", "file with the backup's passphrase, - for stdin (required)")
	c.Flags().StringVar(&dataDir, "data-dir", defaultDataDir, "the control plane's data directory (its --dir)")
	c.Flags().BoolVar(&keepCredentials, "keep-credentials", false, "keep the backup's admin and observer credentials valid, even those revoked since")
	c.Flags().BoolVarP(&yes, "yes", "y", false, "trust the backup's members, links and machines, even those evicted or revoked since")
	return c
}

func openBackup(g *command.Globals, from, passphrase string) (*backup.Archive, error) {
	file, err := g.ReadMost(from, backup.MaxBytes)
	if err != nil {
		if hint.CodeOf(err) == "" {
			err = hint.Code(err, "unreadable_file")
		}
		return nil, fmt.Errorf("read the backup: %w", err)
	}
	return backup.Open(from, bytes.NewReader(file), passphrase)
}

// checkStopped finds the packaged control plane even if its directory, and so its lock, was moved away while it ran.
func checkStopped(dataDir string) error {
	if filepath.Clean(dataDir) != defaultDataDir {
		return nil
	}
	conn, err := net.DialTimeout("unix", defaultSocket, time.Second)
	if err != nil {
		return nil
	}
	conn.Close()
	return backup.Running(dataDir)
}

func printRestored(p *terminal.Printer, doc backupDoc, keepCredentials bool) error {
	if !keepCredentials {
		p.Progressf("the backup's admin and observer credentials are revoked; create new ones")
	}
	p.Progressf("repeat what was changed after the backup, above all new policies, revocations and blocked clusters")
	if doc.Replicas {
		p.Progressf("the cluster had replicas: stop them all, and use an etcd without keys below /isthmus/; start this control plane first, then the other replicas with empty data directories")
	} else if doc.ExternalEtcd {
		p.Progressf("the cluster used an external etcd; if that still holds objects, the control plane uses those instead of the backup's")
	}
	if doc.Authority && doc.Members == 1 {
		p.Progressf("the backup lists no other member; clusters that joined later must leave with --local and join again")
	}
	return p.Print(terminal.View{Doc: doc, Names: []string{doc.DataDir}, Text: func(p *terminal.Printer) {
		p.Printf("restored %s as of %s to %s\n", doc.subject(), doc.Created.Format(time.RFC3339), doc.DataDir)
		p.Printf("start the control plane: sudo systemctl start isthmus-controlplane\n")
	}})
}
