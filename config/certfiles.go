package config

import (
	"path"
	"slices"
	"strings"

	istio "istio.io/api/networking/v1alpha3"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/xds/xdsname"
)

// certificateDirectories lists the allowed directories for the reference page.
var certificateDirectories = "`" + strings.Join(xdsname.CertificateDirectories(), "`, `") + "`"

const mountFiles = "mount the file below /etc/certs with the pod annotations sidecar.istio.io/userVolume and sidecar.istio.io/userVolumeMount"

// hasFiles reports whether the settings name a certificate file.
func hasFiles(t *istio.ClientTLSSettings) bool {
	return t.CaCertificates != "" || t.ClientCertificate != "" || t.PrivateKey != ""
}

// certificateFiles checks the files of settings that originate TLS, and stores those that have an effect in out.
func (m *maker) certificateFiles(t *istio.ClientTLSSettings, out *rule.ClientTLS, at []any) {
	field := func(name string) []any { return append(slices.Clone(at), name) }
	if t.CredentialName != "" {
		if hasFiles(t) {
			m.invalid(field("credentialName"), "credentialName cannot be combined with caCertificates, clientCertificate or privateKey")("remove either credentialName or the file paths")
		}
		return
	}
	allowed := func(name, file string) string {
		if _, _, err := xdsname.SplitCertificatePath(file); err != nil {
			m.invalid(field(name), "%v; other paths would let the author of a DestinationRule make sidecars read arbitrary files", err)("%s, or %s", mountFiles, keptSecret)
		}
		return path.Clean(file)
	}
	switch {
	case t.CaCertificates == "":
	case out.Unverified:
		m.warning(mesh.CodeNoEffect, field("caCertificates"), "caCertificates has no effect with insecureSkipVerify")("to verify the server, remove insecureSkipVerify")
	case !xdsname.IsSystemBundle(t.CaCertificates):
		out.CAFile = allowed("caCertificates", t.CaCertificates)
	}
	switch {
	case out.Mode != rule.MutualTLS:
		if t.ClientCertificate != "" || t.PrivateKey != "" {
			m.warning(mesh.CodeNoEffect, field("mode"), "clientCertificate and privateKey have no effect with mode %s", t.Mode)("to present the certificate, set mode: MUTUAL")
		}
	case t.ClientCertificate != "" && t.PrivateKey != "":
		out.CertificateFile, out.KeyFile = allowed("clientCertificate", t.ClientCertificate), allowed("privateKey", t.PrivateKey)
	default:
		m.invalid(field("mode"), "mode MUTUAL requires a client certificate and its key")("set both clientCertificate and privateKey, or %s", keptSecret)
	}
}
