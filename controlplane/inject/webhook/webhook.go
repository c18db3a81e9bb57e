// Package webhook puts sidecars into pods when Kubernetes makes them: a mutating admission webhook
// (https://kubernetes.io/docs/reference/access-authn-authz/extensible-admission-controllers/) around package inject.
// The same server validates configuration objects before Kubernetes stores them (validate.go).
package webhook

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	admissionv1 "k8s.io/api/admission/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"isthmus.dev/isthmus/controlplane/inject"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/httpserver"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule/istiotrust"
)

// Path is where the API server asks.
const Path = "/inject"

// maxReview bounds a question, in bytes: a pod has 1.5 MiB at most, twice as a new one and an old one.
const maxReview = 8 << 20

// Config of a Server.
type Config struct {
	// Certificate is shown to the API server.
	Certificate func() *tls.Certificate
	// Sidecar is what is put into pods.
	Sidecar inject.Config
	// ClusterDomain is the DNS domain of the cluster's Services.
	ClusterDomain mesh.ClusterDomain
	// Level is that of Kubernetes' Pod Security Standards which a namespace holds its pods to; empty: it allows everything, or does not say.
	Level func(ctx context.Context, namespace string) (string, error)
	// Namespace returns the labels and resource policies of a namespace. It may be nil.
	Namespace func(ctx context.Context, name string) inject.Namespace
	// Guard returns an error for a pod that must not run with a proxy of Isthmus. It may be nil.
	Guard func(context.Context, inject.Request) error
	// TrustsIstio reports whether MeshSettings has trustIstio. It may be nil.
	TrustsIstio func() bool
	// Advise returns warnings about a valid, compiled object that depend on other objects. It may be nil.
	Advise func(name mesh.ObjectName, value any) []mesh.Finding
	// Others are more routes on the same port, by their patterns. RBAC lets teams send any GET request there.
	Others map[string]http.Handler
	Log    *slog.Logger
}

// Serve answers the API server until ctx ends; its error is then nil.
func Serve(ctx context.Context, l net.Listener, c Config) error {
	err := httpserver.Serve(ctx, l, httpserver.Config{
		Handler: c.routes(), ReadTimeout: 10 * time.Second, Grace: time.Second, Log: c.Log,
		TLS: &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return c.Certificate(), nil }, MinVersion: tls.VersionTLS13},
	})
	if err != nil {
		return fmt.Errorf("serve the admission webhook: %w", err)
	}
	return nil
}

func (c Config) routes() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST "+Path, admission(c.decide))
	mux.Handle("POST "+ValidatePath, admission(c.validate))
	mux.Handle("POST "+WarnPath, admission(c.warn))
	for pattern, handler := range c.Others {
		mux.Handle(pattern, handler)
	}
	return limited(mux)
}

// admission serves AdmissionReviews by a function that decides them.
type admission func(context.Context, *admissionv1.AdmissionRequest) *admissionv1.AdmissionResponse

func (decide admission) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var review admissionv1.AdmissionReview
	if err := json.NewDecoder(r.Body).Decode(&review); err != nil || review.Request == nil {
		http.Error(w, "the request body is not an AdmissionReview", http.StatusBadRequest)
		return
	}
	review.Response = decide(r.Context(), review.Request)
	review.Response.UID, review.Request = review.Request.UID, nil
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(review) // the API server went: it asks again, or says so
}

// decide answers one question.
func (c Config) decide(ctx context.Context, q *admissionv1.AdmissionRequest) *admissionv1.AdmissionResponse {
	out := &admissionv1.AdmissionResponse{Allowed: true}
	refuse := func(err error) *admissionv1.AdmissionResponse {
		message := "isthmus: " + err.Error()
		if fix := hint.Of(err); fix != "" {
			message += "; " + fix
		}
		out.Allowed, out.Result = false, &metav1.Status{Message: message, Reason: metav1.StatusReasonInvalid, Code: http.StatusUnprocessableEntity}
		return out
	}
	if q.Kind.Kind != "Pod" || q.Operation != admissionv1.Create {
		return out
	}
	request, err := inject.ReadPod(q.Object.Raw)
	if err != nil {
		return refuse(fmt.Errorf("read the pod: %w", err))
	}
	if c.Namespace != nil {
		request.Namespace = c.Namespace(ctx, q.Namespace)
	}
	request.Namespace.Name, request.Nonce = q.Namespace, string(q.UID)
	decision, err := c.admit(ctx, request)
	if err == nil && decision.Skipped == "" && c.Guard != nil {
		err = c.Guard(ctx, request) // skipping the pod instead would lose mTLS as well as the guard
	}
	if err != nil {
		return refuse(err)
	}
	if decision.Skipped == "" && !inject.WantsGateway(request.Pod) && c.TrustsIstio != nil && c.TrustsIstio() {
		decision.Patch = append(decision.Patch, labelForIstio(request.Pod.Labels)...)
	}
	if decision.Skipped != "" && request.Pod.Labels[inject.LabelInject] == "enabled" {
		out.Warnings = []string{"isthmus: no sidecar is injected: " + decision.Skipped}
	}
	for _, warning := range decision.Warnings {
		out.Warnings = append(out.Warnings, "isthmus: "+warning)
	}
	patch := decision.Record(request.Pod)
	if len(patch) == 0 {
		return out
	}
	if out.Patch, err = json.Marshal(patch); err != nil {
		return refuse(err)
	}
	kind := admissionv1.PatchTypeJSONPatch
	out.PatchType = &kind
	return out
}

// labelForIstio adds the label without which Istio's proxies send plaintext, unless the pod sets it.
func labelForIstio(labels map[string]string) []inject.Operation {
	if _, set := labels[istiotrust.Label]; set {
		return nil
	}
	if len(labels) == 0 {
		return []inject.Operation{{Op: "add", Path: "/metadata/labels", Value: map[string]string{istiotrust.Label: istiotrust.Mutual}}}
	}
	return []inject.Operation{{Op: "add", Path: "/metadata/labels/" + strings.ReplaceAll(istiotrust.Label, "/", "~1"), Value: istiotrust.Mutual}}
}

// admit is the injector's decision, unless the namespace does not allow a new sidecar.
func (c Config) admit(ctx context.Context, r inject.Request) (inject.Decision, error) {
	decision, invalid := c.Sidecar.Decide(r)
	if invalid == nil && !decision.Injected || inject.WantsGateway(r.Pod) || c.Sidecar.CNI {
		return decision, invalid
	}
	if level, err := c.Level(ctx, r.Namespace.Name); err == nil && level != "" { // unknown: the API server decides the same, in other words
		err := fmt.Errorf("namespace %s enforces the Pod Security level %s, which forbids the NET_ADMIN capability that traffic redirection needs", r.Namespace.Name, level)
		return inject.Decision{}, hint.Wrap(err, "set the Helm value cni.enabled=true, label the namespace pod-security.kubernetes.io/enforce=privileged, or disable injection with the pod label "+inject.LabelInject+"=disabled")
	}
	return decision, invalid
}
