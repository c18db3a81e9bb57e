package xdsproxy

import (
	"os"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"

	"isthmus.dev/isthmus/xds"
	"isthmus.dev/isthmus/xds/xdsname"
)

// systemSecret is the name of the SDS secret by which servers outside of the mesh are verified.
const systemSecret = "SYSTEM"

// systemFiles are the candidates for the system CA bundle.
var systemFiles = xdsname.SystemBundles()

// systemRoots has the authorities that this pod's system trusts. Where it has none Envoy refuses the secret, by the name of the first
// file, and with it every such server.
func systemRoots() (xds.Resource, error) { return systemRootsAs(systemSecret) }

func systemRootsAs(name string) (xds.Resource, error) {
	files := slices.Clone(systemFiles)
	if said := os.Getenv("SSL_CERT_FILE"); said != "" {
		files = append([]string{said}, files...)
	}
	file := files[0]
	if i := slices.IndexFunc(files, func(f string) bool { _, err := os.Stat(f); return err == nil }); i >= 0 {
		file = files[i]
	}
	return xds.New(name, &tlsv3.Secret{Name: name, Type: &tlsv3.Secret_ValidationContext{ValidationContext: &tlsv3.CertificateValidationContext{
		TrustedCa: &corev3.DataSource{Specifier: &corev3.DataSource_Filename{Filename: file}},
	}}})
}
