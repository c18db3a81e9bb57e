package main

import (
	"github.com/spf13/pflag"

	"isthmus.dev/isthmus/trust/rootkey"
)

func addRootKeyFlags(f *pflag.FlagSet, o *rootkey.Options) {
	f.StringVar(&o.Location, "root-key", "",
		"where new root CA keys are created: local, vault or command (default: the store that is configured, else local)")
	f.StringVar(&o.Command, "root-key-command", "", "absolute path of a signer command that keeps root CA keys in an HSM or KMS")
	f.StringVar(&o.KeyID, "root-key-id", "", "hash for the key identifier of a new federation's root CA, sha1 or sha256 "+
		"(default: sha1, or sha256 with an Issuer or ClusterIssuer of cert-manager)")
	v := &o.Vault
	f.StringVar(&v.Address, "vault-address", "", "URL of Vault: https://HOST:PORT, http://HOST:PORT or unix:///PATH")
	f.StringVar(&v.CA, "vault-ca", "", "CA certificate of Vault, PEM (default: the system roots)")
	f.StringVar(&v.Namespace, "vault-namespace", "", "Vault Enterprise namespace")
	f.StringVar(&v.TokenFile, "vault-token-file", "", "file with a Vault token, which is renewed; read for each request")
	f.StringVar(&v.KubernetesRole, "vault-kubernetes-role", "", "log in to Vault with Kubernetes authentication, in this role")
	f.StringVar(&v.KubernetesMount, "vault-kubernetes-mount", "kubernetes", "path of Vault's Kubernetes auth method")
	f.StringVar(&v.KubernetesTokenFile, "vault-kubernetes-token-file", "/var/run/secrets/kubernetes.io/serviceaccount/token",
		"service account token for --vault-kubernetes-role")
	f.StringSliceVar(&v.TransitKeys, "vault-transit-key", nil,
		"Transit keys that hold root CA keys, as `MOUNT/NAME`; each new root CA is a new version of the first")
	f.StringVar(&v.PKI, "vault-pki", "", "Vault PKI engine that certifies the root CA, as MOUNT or MOUNT/issuer/NAME")
}
