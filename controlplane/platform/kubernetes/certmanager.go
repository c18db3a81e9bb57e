package kubernetes

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"

	"isthmus.dev/isthmus/internal/backoff"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/crosscert"
)

// This file has a cert-manager issuer certify the federation's root CAs, through CertificateRequests.

const group = "cert-manager.io"

var (
	requests  = schema.GroupVersionResource{Group: group, Version: "v1", Resource: "certificaterequests"}
	reference = regexp.MustCompile(`^[A-Z][A-Za-z0-9]*(\.[a-z0-9.-]+)?/[a-z0-9]([a-z0-9.-]*[a-z0-9])?$`)
)

// maxReference keeps the issuer's name within the limit of the federation document.
const maxReference = 240

// BuiltInIssuer reports whether ref names one of cert-manager's own issuers, and not an external one.
func BuiltInIssuer(ref string) bool {
	kind, _, ok := strings.Cut(ref, "/")
	return ok && !strings.Contains(strings.TrimSuffix(kind, "."+group), ".")
}

// ValidateIssuer checks the reference to an issuer.
func ValidateIssuer(ref string) error {
	if len(ref) > maxReference || !reference.MatchString(ref) {
		return hint.Wrap(fmt.Errorf("--cert-manager-issuer %q is not KIND[.GROUP]/NAME of at most %d characters", ref, maxReference),
			"use for example ClusterIssuer/corporate, or AWSPCAClusterIssuer.awspca.cert-manager.io/corporate")
	}
	return nil
}

type issuer struct {
	api dynamic.ResourceInterface
	ref string
}

// NewIssuer returns the issuer with a valid reference, or nil if ref is empty.
func NewIssuer(client dynamic.Interface, ref string) crosscert.Issuer {
	if ref == "" {
		return nil
	}
	return issuer{api: client.Resource(requests).Namespace(mesh.SystemNamespace), ref: ref}
}

func (i issuer) String() string { return "cert-manager " + i.ref }

// Issue creates a CertificateRequest, waits for its result and deletes it. A request that is still pending when ctx ends
// remains. The next call, of any leader, continues with it, so an approval may take days.
func (i issuer) Issue(ctx context.Context, r crosscert.Request) ([]byte, error) {
	wanted := i.request(r)
	name := wanted.GetName()
	object, err := i.api.Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		object, err = i.api.Create(ctx, wanted, metav1.CreateOptions{})
	}
	if apierrors.IsNotFound(err) {
		return nil, hint.Wrap(errors.New("this cluster does not serve CertificateRequests"), "install cert-manager")
	}
	pause := backoff.Backoff{Min: 200 * time.Millisecond, Max: 3 * time.Second}
	for err == nil {
		chain, final, problem := outcome(object)
		if problem != nil {
			problem = fmt.Errorf("CertificateRequest %s/%s %w", mesh.SystemNamespace, name, problem)
		}
		if final {
			if err := i.api.Delete(ctx, name, metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
				return nil, errors.Join(problem, fmt.Errorf("delete CertificateRequest %s: %w", name, err))
			}
			if problem != nil {
				return nil, hint.Wrapf(crosscert.Rejection{Err: problem}, "check %s, the approval policy and rootCA.certificateLifetime", i.ref)
			}
			return chain, nil
		}
		if !backoff.Sleep(ctx, pause.Next()) {
			return nil, hint.Wrapf(problem, "kubectl -n %s describe certificaterequest %s", mesh.SystemNamespace, name)
		}
		object, err = i.api.Get(ctx, name, metav1.GetOptions{})
	}
	return nil, fmt.Errorf("CertificateRequest %s/%s: %w", mesh.SystemNamespace, name, err)
}

// request builds the object. Its name depends only on the root, the issuer and the lifetime.
func (i issuer) request(r crosscert.Request) *unstructured.Unstructured {
	kind, name, _ := strings.Cut(i.ref, "/")
	kind, issuerGroup, _ := strings.Cut(kind, ".")
	id := sha256.Sum256(fmt.Appendf(nil, "%s %x %s", i.ref, r.KeyID, r.Lifetime))
	return &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": group + "/v1", "kind": "CertificateRequest",
		"metadata": map[string]any{
			"name": fmt.Sprintf("isthmus-root-%x", id[:8]), "labels": map[string]any{"app.kubernetes.io/managed-by": "isthmus-controlplane"},
		},
		"spec": map[string]any{
			"request": base64.StdEncoding.EncodeToString(r.CSR), "duration": r.Lifetime.String(), "isCA": true,
			// cert-manager's webhook rejects usages that differ from those in the CSR.
			"usages":    []any{"digital signature", "cert sign", "crl sign", "server auth", "client auth"},
			"issuerRef": map[string]any{"group": cmp.Or(issuerGroup, group), "kind": kind, "name": name},
		},
	}}
}

// outcome returns the issued chain, or the reason that there is none. Final is false while the request is pending.
func outcome(object *unstructured.Unstructured) (chain []byte, final bool, problem error) {
	var request struct {
		Status struct {
			Certificate []byte             `json:"certificate"`
			CA          []byte             `json:"ca"`
			Conditions  []metav1.Condition `json:"conditions"`
		} `json:"status"`
	}
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(object.Object, &request); err != nil {
		return nil, true, fmt.Errorf("has an invalid status: %w", err)
	}
	problem = errors.New("is not approved, or its issuer has not responded")
	for _, c := range request.Status.Conditions {
		holds := c.Status == metav1.ConditionTrue
		switch {
		case c.Type == "Ready" && holds && len(request.Status.Certificate) > 0:
			return fmt.Appendf(nil, "%s\n%s", request.Status.Certificate, request.Status.CA), true, nil
		case c.Type == "Denied" && holds, c.Type == "Ready" && c.Reason == "Denied":
			return nil, true, fmt.Errorf("was denied: %.500s", c.Message)
		case c.Type == "InvalidRequest" && holds, c.Type == "Ready" && c.Reason == "Failed":
			return nil, true, fmt.Errorf("failed: %.500s", c.Message)
		case c.Type == "Ready":
			problem = fmt.Errorf("is pending: %.500s", c.Message)
		}
	}
	return nil, false, problem
}
