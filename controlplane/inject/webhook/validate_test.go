package webhook

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	admissionv1 "k8s.io/api/admission/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/mesh"
)

func TestValidate(t *testing.T) {
	object := func(apiVersion, kind, metadata, spec string) string {
		return "{apiVersion: " + apiVersion + ", kind: " + kind + ", metadata: {name: web, namespace: shop, uid: u1, managedFields: [{manager: kubectl}], " + metadata + "}, spec: " + spec + "}"
	}
	policy := func(metadata, spec string) string {
		return object("security.istio.io/v1", "AuthorizationPolicy", metadata, spec)
	}
	export := func(to string) string {
		return object("multicluster.x-k8s.io/v1alpha1", "ServiceExport", "annotations: {isthmus.dev/export-to: "+to+"}", "{}")
	}
	misspelt := func(to string) string { return strings.Replace(export(to), "export-to", "exportTo", 1) }
	advise := func(name mesh.ObjectName, value any) []mesh.Finding {
		if _, ok := value.(*mesh.Export); !ok {
			return nil
		}
		return []mesh.Finding{{Level: mesh.LevelWarning, Message: "advice for " + name.String()}}
	}
	const (
		good, bad, worse = "{rules: [{}]}", "{rules: [{when: [{key: a, values: [x]}]}]}", "{rules: [{when: [{key: b, values: [x]}]}]}"
		create, update   = admissionv1.Create, admissionv1.Update
	)
	for _, c := range []struct {
		why, path        string
		operation        admissionv1.Operation
		subresource      string
		old, new         string
		rejected, warned string // a part of the message, and of the warnings
	}{
		{why: "a valid object", operation: create, new: policy("", good)},
		{why: "an info is not shown", operation: create, new: policy("", "{action: DENY}")},
		{why: "advice", operation: create, new: export("west"), warned: "advice for ServiceExport shop/web"},
		{why: "an error", operation: create, new: policy("", bad), rejected: "AuthorizationPolicy shop/web is invalid: ISM0104 spec.rules[0].when[0].key"},
		{why: "a warning", operation: create, new: policy("", "{targetRefs: [{kind: Service, name: web}]}"), warned: mesh.CodeUnenforcedGuard + " spec.targetRefs"},
		{why: "a Service in the cluster's domain", operation: create, new: object("security.istio.io/v1", "RequestAuthentication", "", "{jwtRules: [{issuer: 'http://dex.auth.svc.k8s.example.com'}]}")},
		{why: "an unsupported kind", operation: create, new: object("extensions.istio.io/v1alpha1", "WasmPlugin", "", "{}"), rejected: mesh.CodeNotSupported},
		{why: "an edit that breaks it", operation: update, old: policy("", good), new: policy("", bad), rejected: mesh.CodeInvalid},
		{why: "an annotation that breaks it", operation: update, old: export("west"), new: export("A B"), rejected: mesh.CodeInvalid},
		{why: "a misspelt restriction", operation: create, new: misspelt("west"), rejected: "did you mean", warned: "advice"},
		{why: "an edit that misspells it", operation: update, old: export("west"), new: misspelt("west"), rejected: mesh.CodeLostRestriction, warned: "advice"},
		{why: "the same on an invalid object", operation: update, old: export("A B"), new: misspelt("west"), rejected: mesh.CodeLostRestriction, warned: "advice"},
		{why: "a new value of a misspelt key", operation: update, old: misspelt("west"), new: misspelt("east"), rejected: mesh.CodeLostRestriction, warned: "advice"},
		{why: "another change beside it", operation: update, old: misspelt("west"), new: misspelt("west, team: a"), warned: mesh.CodeLostRestriction},
		{why: "a misspelt key in mode warn", path: WarnPath, operation: create, new: misspelt("west"), warned: mesh.CodeLostRestriction},
		{why: "an edit that leaves it invalid", operation: update, old: policy("", bad), new: policy("", worse), rejected: mesh.CodeInvalid},
		{why: "an edit that corrects it", operation: update, old: policy("", bad), new: policy("", good)},
		{why: "a finalizer of an invalid object", operation: update, old: policy("", bad), new: policy("finalizers: [example.com/a]", bad), warned: mesh.CodeInvalid},
		{why: "an object that is being deleted", operation: update, old: policy("", bad), new: policy("deletionTimestamp: '2026-01-01T00:00:00Z'", worse)},
		{why: "its status", operation: update, subresource: "status", old: policy("", good), new: policy("", bad)},
		{why: "a deletion", operation: admissionv1.Delete, old: policy("", bad)},
		{why: "a Service that the mesh cannot carry", operation: create, new: object("v1", "Service", "", "{type: ExternalName, externalName: a.example}")},
		{why: "an object that may be Istio's", path: WarnPath, operation: create, new: policy("", bad), warned: "invalid for Isthmus: " + mesh.CodeInvalid},
	} {
		q := &admissionv1.AdmissionRequest{UID: "7", Namespace: "shop", Operation: c.operation, SubResource: c.subresource}
		for raw, text := range map[*[]byte]string{&q.Object.Raw: c.new, &q.OldObject.Raw: c.old} {
			if text == "" {
				continue
			}
			var u unstructured.Unstructured
			var err error
			if *raw, err = yaml.YAMLToJSON([]byte(text)); err != nil || u.UnmarshalJSON(*raw) != nil {
				t.Fatalf("%s: %v", text, err)
			}
			q.Kind.Group, q.Kind.Kind = u.GroupVersionKind().Group, u.GetKind()
		}
		body, err := json.Marshal(admissionv1.AdmissionReview{Request: q})
		if err != nil {
			t.Fatal(err)
		}
		if c.path == "" {
			c.path = ValidatePath
		}
		recorder := httptest.NewRecorder()
		Config{ClusterDomain: "k8s.example.com", Advise: advise}.routes().ServeHTTP(recorder, httptest.NewRequest(http.MethodPost, c.path, bytes.NewReader(body)))
		var review admissionv1.AdmissionReview
		if err := json.Unmarshal(recorder.Body.Bytes(), &review); err != nil || review.Response == nil || review.Response.UID != "7" {
			t.Fatalf("%s: %v: %s", c.why, err, recorder.Body)
		}
		message, warnings := "", strings.Join(review.Response.Warnings, "\n")
		if review.Response.Result != nil {
			message = review.Response.Result.Message
		}
		if review.Response.Allowed != (c.rejected == "") || !strings.Contains(message, c.rejected) || (warnings == "") != (c.warned == "") || !strings.Contains(warnings, c.warned) ||
			strings.Contains(message+warnings, mesh.CodeClosed) {
			t.Errorf("%s: allowed %v, message %q, warnings %q; want message %q, warnings %q", c.why, review.Response.Allowed, message, warnings, c.rejected, c.warned)
		}
	}
}
