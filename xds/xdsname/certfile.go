package xdsname

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// This file defines which certificate files a DestinationRule may name, and the names of the SDS secrets by which
// the control plane asks an agent for them.

// MaxCertificatePath is the longest path, in bytes.
const MaxCertificatePath = 512

// PodFilePrefix starts the name of every secret that an agent reads from files.
const PodFilePrefix = "pod-file:"

// separator joins the paths in a secret's name. Split rejects a path that contains it.
const separator = "|"

// CertificateDirectories returns the directories below which a DestinationRule may name files.
func CertificateDirectories() []string { return []string{"/etc/certs", "/etc/istio", "/etc/ssl/certs"} }

// SystemBundles returns the paths at which Linux distributions store their trusted CAs, in the order to try them.
func SystemBundles() []string {
	return []string{
		"/etc/ssl/certs/ca-certificates.crt",                // Debian, Ubuntu, Alpine
		"/etc/pki/tls/certs/ca-bundle.crt",                  // Fedora
		"/etc/ssl/ca-bundle.pem",                            // openSUSE
		"/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", // CentOS
		"/etc/ssl/cert.pem",
		"/etc/ssl/certs/ca-bundle.crt", // Amazon Linux
		"/etc/pki/tls/cert.pem",
		"/etc/pki/tls/cacert.pem", // OpenELEC
	}
}

// IsSystemBundle reports whether a value of caCertificates means the system CAs.
func IsSystemBundle(file string) bool {
	return file == "system" || slices.Contains(SystemBundles(), path.Clean(file))
}

// SplitCertificatePath returns the allowed directory that contains file, and the path relative to it. It does not access the file system.
func SplitCertificatePath(file string) (dir, rest string, err error) {
	if len(file) > MaxCertificatePath {
		return "", "", fmt.Errorf("the path has %d bytes; the limit is %d", len(file), MaxCertificatePath)
	}
	if strings.ContainsFunc(file, func(r rune) bool { return r < ' ' || r > '~' }) || strings.Contains(file, separator) {
		return "", "", fmt.Errorf("path %q may contain only printable ASCII characters other than %q", file, separator)
	}
	for _, dir := range CertificateDirectories() {
		if rest, ok := strings.CutPrefix(path.Clean(file), dir+"/"); ok {
			return dir, rest, nil
		}
	}
	return "", "", fmt.Errorf("path %q is not below one of %s", file, strings.Join(CertificateDirectories(), ", "))
}

// CASecret names the secret with the CAs in file.
func CASecret(file string) string { return PodFilePrefix + file }

// KeyPairSecret names the secret with a certificate chain and its private key.
func KeyPairSecret(chain, key string) string { return PodFilePrefix + chain + separator + key }

// SecretPaths returns the files in the name of a secret. For a CASecret, key is empty.
func SecretPaths(secret string) (certificates, key string) {
	certificates, key, _ = strings.Cut(strings.TrimPrefix(secret, PodFilePrefix), separator)
	return certificates, key
}

// The secrets that a sidecar's agent reads from a Kubernetes Secret of its namespace have these prefixes, and then the Secret's name.
// Split rejects them as paths, so an agent of an earlier release fails the connections that need them.
const (
	KubernetesKeyPair = PodFilePrefix + "secret:"
	KubernetesCA      = PodFilePrefix + "secret-ca:"
)
