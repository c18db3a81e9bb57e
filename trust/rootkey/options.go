package rootkey

import (
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"

	"isthmus.dev/isthmus/internal/hint"
)

// Options are the control plane's flags for root CA keys. They are the only source of addresses and programs.
type Options struct {
	// Location is where new keys are created: Local, Vault or Command. Empty means the one store that is configured,
	// so that a scheduled rotation cannot move a key into the cluster by omission.
	Location string
	// KeyID is the hash of the key identifier of a new federation's root CA: sha1, sha256, or empty for the default.
	KeyID string
	// Command is the absolute path of a signer command.
	Command string
	Vault   VaultOptions
}

// VaultOptions locate a Vault server and the credentials for it.
type VaultOptions struct {
	// Address is an https, http or unix URL.
	Address string
	// CA is a PEM file that verifies the server; empty means the system roots.
	CA        string
	Namespace string
	// TokenFile holds a Vault token. It excludes KubernetesRole.
	TokenFile string
	// KubernetesRole selects Kubernetes authentication, at KubernetesMount, with the JWT in KubernetesTokenFile.
	KubernetesRole, KubernetesMount, KubernetesTokenFile string
	// TransitKeys are the keys, as MOUNT/NAME, that references may name. New root CAs are versions of the first.
	TransitKeys []string
	// PKI is MOUNT or MOUNT/issuer/NAME of the secrets engine that certifies root CAs.
	PKI string
}

// Target returns the value of Config.Target. The options must be valid.
func (o Options) Target() string {
	switch {
	case o.Location == Vault || o.Location == "" && len(o.Vault.TransitKeys) > 0:
		return Vault + ":" + o.Vault.TransitKeys[0] + ":"
	case o.Location == Command || o.Location == "" && o.Command != "":
		return Command + ":"
	}
	return Local
}

// Validate names the flag that is wrong.
func (o Options) Validate() error {
	transit := len(o.Vault.TransitKeys) > 0
	switch {
	case o.Location != "" && o.Location != Local && o.Location != Vault && o.Location != Command:
		return fmt.Errorf("--root-key is %q, expected local, vault or command", o.Location)
	case o.KeyID != "" && o.KeyID != "sha1" && o.KeyID != "sha256":
		return fmt.Errorf("--root-key-id is %q, expected sha1 or sha256", o.KeyID)
	case o.Location == Vault && !transit:
		return errors.New("--root-key vault needs --vault-transit-key")
	case o.Location == Command && o.Command == "":
		return errors.New("--root-key command needs --root-key-command")
	case o.Location == "" && transit && o.Command != "":
		return hint.Wrap(errors.New("--vault-transit-key and --root-key-command are both set"),
			"choose where new root CA keys are created: --root-key vault or --root-key command")
	case o.Command != "" && !filepath.IsAbs(o.Command):
		return hint.Wrap(fmt.Errorf("--root-key-command %q is not an absolute path", o.Command),
			"give the path of one program, without arguments; it runs without a shell")
	}
	return o.Vault.validate()
}

// vaultPath matches a path of Vault's API whose segments cannot leave it.
var vaultPath = regexp.MustCompile(`^\w[\w.-]*(/\w[\w.-]*)*$`)

func (v VaultOptions) validate() error {
	used := len(v.TransitKeys) > 0 || v.PKI != ""
	switch {
	case v.Address == "" && (used || v.TokenFile != "" || v.KubernetesRole != "" || v.CA != "" || v.Namespace != ""):
		return errors.New("the --vault flags need --vault-address")
	case v.Address == "":
		return nil
	case !used:
		return errors.New("--vault-address needs --vault-transit-key or --vault-pki")
	case (v.TokenFile == "") == (v.KubernetesRole == ""):
		return errors.New("--vault-address needs exactly one of --vault-token-file and --vault-kubernetes-role")
	case v.KubernetesRole != "" && !vaultPath.MatchString(v.KubernetesMount):
		return fmt.Errorf("--vault-kubernetes-mount is %q, expected a path such as kubernetes", v.KubernetesMount)
	case v.PKI != "" && (!vaultPath.MatchString(v.PKI) || len(v.PKI) > 200):
		return fmt.Errorf("--vault-pki is %q, expected MOUNT or MOUNT/issuer/NAME", v.PKI)
	}
	for _, key := range v.TransitKeys {
		if !vaultPath.MatchString(key) || !strings.Contains(key, "/") || CheckID(key+":1") != nil {
			return fmt.Errorf("--vault-transit-key is %q, expected MOUNT/NAME such as transit/isthmus-root", key)
		}
	}
	u, err := url.Parse(v.Address)
	network := err == nil && (u.Scheme == "https" || u.Scheme == "http") && u.Host != "" && u.User == nil
	socket := err == nil && u.Scheme == "unix" && u.Host == "" && u.Path != ""
	if !network && !socket {
		// The value is not quoted, because it may contain a password.
		return errors.New("--vault-address must be https://HOST:PORT, http://HOST:PORT or unix:///PATH")
	}
	return nil
}
