//go:build integration

package kubernetes

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"helm.sh/helm/v4/pkg/chart/common/util"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic/fake"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/test/kit/openssltest"
	"isthmus.dev/isthmus/trust/ca"
	"isthmus.dev/isthmus/trust/crosscert"
)

// module is the release whose CRD the objects must satisfy.
const module = "github.com/cert-manager/cert-manager@v1.21.3"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// realSchema returns the JSON schema of the CRD. It rejects unknown fields, which an API server would drop.
func realSchema(t *testing.T) []byte {
	t.Helper()
	download := exec.CommandContext(t.Context(), "go", "mod", "download", "-json", module)
	download.Dir = t.TempDir()
	out, err := download.Output()
	if err != nil {
		t.Fatalf("download %s: %v\n%s", module, err, out)
	}
	var source struct{ Dir string }
	must(t, json.Unmarshal(out, &source))
	text, err := os.ReadFile(filepath.Join(source.Dir, "deploy/crds", requests.Group+"_"+requests.Resource+".yaml"))
	must(t, err)
	var crd struct {
		Spec struct {
			Versions []struct {
				Name   string
				Schema struct{ OpenAPIV3Schema map[string]any }
			}
		}
	}
	must(t, yaml.Unmarshal(text, &crd))
	if len(crd.Spec.Versions) != 1 || crd.Spec.Versions[0].Name != requests.Version {
		t.Fatalf("the CRD does not have exactly version %s", requests.Version)
	}
	var forbidUnknown func(node map[string]any)
	forbidUnknown = func(node map[string]any) {
		if _, ok := node["properties"]; ok {
			node["additionalProperties"] = false
		}
		for _, child := range node {
			if child, ok := child.(map[string]any); ok {
				forbidUnknown(child)
			}
		}
	}
	forbidUnknown(crd.Spec.Versions[0].Schema.OpenAPIV3Schema)
	out, err = json.Marshal(crd.Spec.Versions[0].Schema.OpenAPIV3Schema)
	must(t, err)
	return out
}

// signer stands in for cert-manager's controller.
type signer struct {
	issuer
	t      *testing.T
	schema []byte
}

func (s signer) list() []unstructured.Unstructured {
	list, err := s.api.List(s.t.Context(), metav1.ListOptions{})
	must(s.t, err)
	return list.Items
}

// respond sets the status of the only request, and validates the whole object.
func (s signer) respond(status map[string]any) {
	s.t.Helper()
	all := s.list()
	if len(all) != 1 {
		s.t.Fatalf("%d CertificateRequests, want 1", len(all))
	}
	all[0].Object["status"] = status
	must(s.t, util.ValidateAgainstSingleSchema(all[0].Object, s.schema))
	_, err := s.api.UpdateStatus(s.t.Context(), &all[0], metav1.UpdateOptions{})
	must(s.t, err)
}

func (s signer) issue(r crosscert.Request) ([]byte, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), 30*time.Second)
	defer cancel()
	return s.Issue(ctx, r)
}

func condition(kind, status, reason, message string) map[string]any {
	return map[string]any{"conditions": []any{map[string]any{
		"type": kind, "status": status, "reason": reason, "message": message, "lastTransitionTime": "2026-01-01T00:00:00Z",
	}}}
}

func TestCertificateRequestsFollowTheCRD(t *testing.T) {
	crd, corporate := realSchema(t), openssltest.NewRoot(t, "corporate", openssltest.ECDSA)
	key, err := ca.NewKey()
	must(t, err)
	root, err := ca.NewRoot("fed.test", key, time.Now())
	must(t, err)
	csr, err := crosscert.CSR(root.Certificate, key, "fed.test")
	must(t, err)
	request := crosscert.Request{CSR: csr, KeyID: root.Certificate.SubjectKeyId, Lifetime: time.Hour}
	var issued []byte
	synctest.Test(t, func(t *testing.T) {
		kinds := map[schema.GroupVersionResource]string{requests: "CertificateRequestList"}
		client := fake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(), kinds)
		s := signer{NewIssuer(client, "PCAIssuer.pca.example.com/corporate").(issuer), t, crd}
		fails := func(want string, remaining int) {
			t.Helper()
			_, err := s.issue(request)
			if err == nil || !strings.Contains(err.Error(), want) || len(s.list()) != remaining {
				t.Fatalf("error %v and %d requests, want %q and %d", err, len(s.list()), want, remaining)
			}
			if final := errors.As(err, new(crosscert.Rejection)); final != (remaining == 0) {
				t.Errorf("%v is a rejection: %v", err, final)
			}
		}
		for want, status := range map[string]map[string]any{
			"was denied: policy": condition("Denied", "True", "Denied", "policy"),
			"failed: no key":     condition("Ready", "False", "Failed", "no key"),
			"failed: bad CSR":    condition("InvalidRequest", "True", "BadConfig", "bad CSR"),
		} {
			fails("is not approved", 1)
			s.respond(status)
			fails(want, 0)
		}
		fails("is not approved", 1)
		s.respond(condition("Ready", "False", "Pending", "issuer not ready"))
		fails("is pending: issuer not ready", 1)

		pending := s.list()[0]
		ref, _, _ := unstructured.NestedStringMap(pending.Object, "spec", "issuerRef")
		if ref["kind"] != "PCAIssuer" || ref["group"] != "pca.example.com" || ref["name"] != "corporate" ||
			pending.GetNamespace() != mesh.SystemNamespace {
			t.Errorf("the request is in namespace %q, for issuer %v", pending.GetNamespace(), ref)
		}
		encoded, _, _ := unstructured.NestedString(pending.Object, "spec", "request")
		sent, err := base64.StdEncoding.DecodeString(encoded)
		must(t, err)
		status := condition("Ready", "True", "Issued", "")
		status["certificate"] = base64.StdEncoding.EncodeToString(corporate.Sign(sent, ""))
		status["ca"] = base64.StdEncoding.EncodeToString(corporate.Certificate)
		time.AfterFunc(5*time.Second, func() { s.respond(status) })
		if issued, err = s.issue(request); err != nil || len(s.list()) != 0 {
			t.Fatalf("error %v and %d requests, want none", err, len(s.list()))
		}
		pending.Object["spec"].(map[string]any)["isCa"] = true
		if util.ValidateAgainstSingleSchema(pending.Object, crd) == nil {
			t.Error("the schema accepts a misspelt field")
		}
	})
	certs, err := crosscert.Read(issued)
	must(t, err)
	chain, err := crosscert.Build(certs[0], certs, time.Now())
	must(t, err)
	if err := chain.Check(crosscert.Needs{Root: root.Certificate, Levels: 1}, time.Now()); err != nil || !chain.Complete() {
		t.Errorf("the chain is complete: %v, error %v", chain.Complete(), err)
	}
}

func TestValidateRequiresKindAndName(t *testing.T) {
	for ref, valid := range map[string]bool{
		"ClusterIssuer/corporate": true, "PCAIssuer.pca.example.com/a.b": true,
		"corporate": false, "issuer/corporate": false, "Issuer/": false, "Issuer/" + strings.Repeat("a", maxReference): false,
	} {
		if err := ValidateIssuer(ref); (err == nil) != valid {
			t.Errorf("%q: error %v, want valid %v", ref, err, valid)
		}
	}
}
