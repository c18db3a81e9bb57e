// Package backup is the backup file of a control plane on a plain machine: a gzipped tar archive, encrypted with age.
//
// The control plane collects an [Archive], and the CLI encrypts it, so the passphrase never leaves the client. A restore
// only unpacks the files. The control plane's next start loads the registry and makes the old state safe to use; see
// controlplane/platform/standalone.
package backup

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"filippo.io/age"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh/dataformat"
	"isthmus.dev/isthmus/trust/passphrase"
)

// MaxBytes limits an archive, packed or not. The registry's own quota is a quarter of it.
const MaxBytes = 1 << 30

// WorkFactor is scrypt's log2(N) for passphrases, age's default: about a second and 256 MiB for each guess.
const WorkFactor = 18

// maxWorkFactor keeps a damaged header from requesting more than 1 GiB.
const maxWorkFactor = 20

// Entries of the tar archive, in this order.
const (
	manifestEntry = "manifest.json"
	registryEntry = "registry.json"
	filePrefix    = "data/"
)

// Manifest describes a backup.
type Manifest struct {
	// Format is the data format of the contents, and of the archive's own layout.
	Format  int       `json:"format"`
	Version string    `json:"version"` // of the control plane
	Created time.Time `json:"created"`
	// Cluster and Federation are empty, and Members is 0, if the cluster was in no federation.
	Cluster    string `json:"cluster"`
	Federation string `json:"federation"`
	Authority  bool   `json:"authority"`
	Members    int    `json:"members"`
	// Objects counts the registry's objects.
	Objects      int  `json:"objects"`
	ExternalEtcd bool `json:"externalEtcd"`
	// Replicas is true if the control plane ran with --replica-listen.
	Replicas bool `json:"replicas,omitempty"`
}

// Archive is the content of a backup.
type Archive struct {
	Manifest
	// Registry is a dump that only the control plane reads.
	Registry []byte
	// Files are those of the data directory's subdirectories, by their slash-separated path below it.
	Files map[string][]byte
	// Confirmed is set before Restore if the administrator trusts the backup's members and machines. It is not in the file.
	Confirmed bool
}

// OnKubernetes is the error for a backup of a control plane on Kubernetes.
func OnKubernetes() error {
	return hint.Wrap(hint.Code(errors.New("a control plane on Kubernetes stores its state in Secrets, which this command does not back up or restore"), "not_supported"),
		"back up the cluster's objects, or at least the state: kubectl -n isthmus-system get secrets -l isthmus.dev/state -o yaml")
}

// Running is the error for a restore while a control plane runs.
func Running(dir string) error {
	return hint.Wrap(hint.Code(fmt.Errorf("the data directory %s is in use by a control plane or by another restore", dir), "running"),
		"stop the control plane first: sudo systemctl stop isthmus-controlplane")
}

// Encode writes the unencrypted archive.
func (a *Archive) Encode(w io.Writer) error {
	manifest, err := json.Marshal(a.Manifest)
	if err != nil {
		return err
	}
	zipped := gzip.NewWriter(w)
	out, size := tar.NewWriter(zipped), 0
	add := func(name string, data []byte) {
		if size += len(data) + 2<<10; err == nil && size > MaxBytes { // with the entry's header and padding
			err = fmt.Errorf("the state exceeds %d MiB at %s", MaxBytes>>20, name)
		}
		if err == nil {
			err = out.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(data)), ModTime: a.Created})
		}
		if err == nil {
			_, err = out.Write(data)
		}
	}
	add(manifestEntry, manifest)
	add(registryEntry, a.Registry)
	for _, name := range slices.Sorted(maps.Keys(a.Files)) {
		add(filePrefix+name, a.Files[name])
	}
	if err != nil {
		return err
	}
	return errors.Join(out.Close(), zipped.Close())
}

// ReadManifest reads only the manifest of an unencrypted archive, of any format.
func ReadManifest(r io.Reader) (Manifest, error) {
	_, _, m, err := begin(r)
	return m, err
}

func begin(r io.Reader) (unzipped io.Reader, entries *tar.Reader, m Manifest, err error) {
	if unzipped, err = gzip.NewReader(r); err != nil {
		return nil, nil, m, err
	}
	unzipped = io.LimitReader(unzipped, MaxBytes)
	entries = tar.NewReader(unzipped)
	header, err := entries.Next()
	if err != nil {
		return nil, nil, m, err
	}
	if header.Name != manifestEntry {
		return nil, nil, m, errors.New("it has no manifest")
	}
	err = json.NewDecoder(entries).Decode(&m)
	return unzipped, entries, m, err
}

// Encrypt encrypts an encoded archive. The command `age -d` decrypts the result.
func Encrypt(archive []byte, passphrase string, workFactor int) ([]byte, error) {
	to, err := age.NewScryptRecipient(passphrase)
	if err != nil {
		return nil, err
	}
	to.SetWorkFactor(workFactor)
	var out bytes.Buffer
	w, err := age.Encrypt(&out, to)
	if err != nil {
		return nil, err
	}
	_, err = w.Write(archive)
	err = errors.Join(err, w.Close())
	return out.Bytes(), err
}

// Open decrypts and checks a whole backup in memory. name is for errors, whose codes are wrong_passphrase, backup_damaged
// and format_too_new.
func Open(name string, r io.Reader, phrase string) (*Archive, error) {
	damaged := func(err error) error {
		return hint.Wrap(hint.Code(fmt.Errorf("%s is truncated, damaged or not a cluster backup: %w", name, err), "backup_damaged"),
			"use an intact file from 'isthmus cluster backup'; nothing was changed")
	}
	identities, err := passphrase.Identities(phrase, maxWorkFactor)
	if err != nil {
		return nil, err
	}
	plain, err := age.Decrypt(r, identities...)
	if errors.As(err, new(*age.NoIdentityMatchError)) {
		return nil, hint.Wrap(hint.Code(fmt.Errorf("the passphrase does not open %s", name), "wrong_passphrase"),
			"use the passphrase that was given to 'isthmus cluster backup'; nothing was changed")
	} else if err != nil {
		return nil, damaged(errors.New("it has no valid age header")) // age's error would quote the file
	}
	unzipped, entries, manifest, err := begin(plain)
	if err != nil {
		return nil, damaged(err)
	}
	if _, err := dataformat.Check("the backup "+name, []byte(strconv.Itoa(manifest.Format))); err != nil {
		return nil, hint.Wrapf(err, "restore it with the release that wrote it (%.80s) or a newer one; nothing was changed", manifest.Version)
	}
	a := &Archive{Manifest: manifest, Files: map[string][]byte{}}
	if err := a.readEntries(entries); err != nil {
		return nil, damaged(err)
	}
	// gzip and age verify their ends only when those are read.
	if _, err := io.Copy(io.Discard, unzipped); err != nil {
		return nil, damaged(err)
	}
	return a, nil
}

func (a *Archive) readEntries(entries *tar.Reader) error {
	for {
		header, err := entries.Next()
		if err == io.EOF {
			break
		} else if err != nil {
			return err
		}
		data, err := io.ReadAll(entries)
		if err != nil {
			return err
		}
		switch path, isFile := strings.CutPrefix(header.Name, filePrefix); {
		case header.Typeflag == tar.TypeReg && header.Name == registryEntry:
			a.Registry = data
		case header.Typeflag == tar.TypeReg && isFile && fs.ValidPath(path) && strings.Contains(path, "/") && !strings.HasPrefix(path, "."):
			a.Files[path] = data
		default:
			return fmt.Errorf("it has the unexpected entry %.200q", header.Name)
		}
	}
	if a.Registry == nil {
		return errors.New("it has no registry")
	}
	return nil
}
