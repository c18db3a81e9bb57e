package config

import (
	"testing"

	"isthmus.dev/isthmus/mesh"
)

func TestBackendTLSPolicyFindings(t *testing.T) {
	const (
		web    = "targetRefs: [{group: '', kind: Service, name: web}], "
		system = "validation: {wellKnownCACertificates: System, hostname: a.test"
		ca     = "caCertificateRefs: [{group: '', kind: ConfigMap, name: ca}]"
	)
	for _, c := range []struct{ spec, code, path string }{
		{system + "}", mesh.CodeInvalid, "spec.targetRefs"},
		{"targetRefs: [{group: '', kind: Service, name: web.shop}], " + system + "}", mesh.CodeInvalid, "spec.targetRefs[0].name"},
		{"targetRefs: [{group: example.com, kind: Backend, name: web}], " + system + "}", mesh.CodeNoEffect, "spec.targetRefs[0]"},
		{web + system + "}, options: {example.com/a: b}", mesh.CodeNoEffect, "spec.options"},
		{web + "validation: {hostname: a.test}", mesh.CodeInvalid, "spec.validation"},
		{web + system + ", " + ca + "}", mesh.CodeInvalid, "spec.validation"},
		{web + "validation: {hostname: a.test, wellKnownCACertificates: Mine}", mesh.CodeInvalid, "spec.validation.wellKnownCACertificates"},
		{web + "validation: {hostname: '*.a.test', " + ca + "}", mesh.CodeInvalid, "spec.validation.hostname"},
		{web + "validation: {hostname: 192.0.2.1, " + ca + "}", mesh.CodeInvalid, "spec.validation.hostname"},
		{web + system + ", subjectAltNames: [{type: URI, uri: web}]}", mesh.CodeInvalid, "spec.validation.subjectAltNames[0].uri"},
		{web + system + ", subjectAltNames: [{type: Hostname}]}", mesh.CodeInvalid, "spec.validation.subjectAltNames[0].hostname"},
		{web + system + ", subjectAltNames: [{type: IP}]}", mesh.CodeInvalid, "spec.validation.subjectAltNames[0].type"},
	} {
		objects, findings := Decode([]File{{Data: []byte(apiDocument(KindBackendTLSPolicy, "a", "{"+c.spec+"}"))}}, "")
		if len(findings) != 1 || findings[0].Code != c.code || findings[0].Path != c.path || (len(objects) == 0) != (c.code == mesh.CodeInvalid) {
			t.Errorf("%s: %d objects and %+v, want %s at %s", c.spec, len(objects), findings, c.code, c.path)
		}
	}
}
