package auth

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"isthmus.dev/isthmus/api/rpc/scope"
	"isthmus.dev/isthmus/internal/backoff"
)

// Audience is the audience of Kubernetes tokens that work only for the dashboard.
const Audience = "isthmus-dashboard"

const (
	accountDirectory = "/var/run/secrets/kubernetes.io/serviceaccount/"
	reviewsAtOnce    = 16
	longestResponse  = 64 << 20
	// throttledRetries is how often a request is repeated after status 429.
	throttledRetries = 3
)

// Kubernetes is an API server, which reviews tokens and permissions.
type Kubernetes struct {
	URL    string
	Client *http.Client
	// TokenFile holds the dashboard's own token. It is read for each request, because the kubelet rotates it.
	TokenFile string
}

// InCluster returns the API server of the pod in which this process runs.
func InCluster(env func(string) string) (*Kubernetes, error) {
	host, port := env("KUBERNETES_SERVICE_HOST"), env("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return nil, errors.New("KUBERNETES_SERVICE_HOST is not set")
	}
	client, err := HTTPClient(accountDirectory + "ca.crt")
	return &Kubernetes{URL: "https://" + net.JoinHostPort(host, port), Client: client, TokenFile: accountDirectory + "token"}, err
}

// HTTPClient returns a client that trusts the CAs in a PEM file, or the system's if the name is empty.
func HTTPClient(caFile string) (*http.Client, error) {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	if caFile != "" {
		text, err := os.ReadFile(caFile)
		if err != nil {
			return nil, err
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
		if !transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%s contains no PEM certificate", caFile)
		}
	}
	return &http.Client{Transport: transport, Timeout: requestTimeout}, nil
}

// call sends a review with the given spec, or a GET request if spec is nil.
func (k *Kubernetes) call(ctx context.Context, path string, spec, response any) error {
	method, body := http.MethodGet, []byte(nil)
	token, err := os.ReadFile(k.TokenFile)
	if err == nil && spec != nil {
		method = http.MethodPost
		body, err = json.Marshal(map[string]any{"spec": spec})
	}
	if err != nil {
		return err
	}
	got, err := k.send(ctx, method, path, strings.TrimSpace(string(token)), body)
	if err != nil {
		return err
	}
	defer got.Body.Close()
	if got.StatusCode != http.StatusOK && got.StatusCode != http.StatusCreated {
		return fmt.Errorf("%s %s: the API server responded with %s", method, path, got.Status)
	}
	return json.NewDecoder(io.LimitReader(got.Body, longestResponse)).Decode(response)
}

// send repeats a request that the API server has throttled, unless it asks for a longer pause than a user would wait.
func (k *Kubernetes) send(ctx context.Context, method, path, token string, body []byte) (*http.Response, error) {
	pause := backoff.Backoff{Min: 200 * time.Millisecond, Max: time.Second}
	for attempt := 0; ; attempt++ {
		request, err := http.NewRequestWithContext(ctx, method, k.URL+path, bytes.NewReader(body))
		if err != nil {
			return nil, err
		}
		request.Header.Set("Authorization", "Bearer "+token)
		request.Header.Set("Content-Type", "application/json")
		got, err := k.Client.Do(request)
		if err != nil || got.StatusCode != http.StatusTooManyRequests || attempt == throttledRetries {
			return got, err
		}
		seconds, _ := strconv.Atoi(got.Header.Get("Retry-After")) // 0 if it is absent
		if seconds > int(requestTimeout.Seconds()) {
			return got, nil
		}
		_ = got.Body.Close()
		if !backoff.Sleep(ctx, time.Duration(seconds)*time.Second+pause.Next()) {
			return nil, ctx.Err()
		}
	}
}

// reviewToken accepts a token for [Audience] or for the API server itself.
func (k *Kubernetes) reviewToken(ctx context.Context, token string) (identity, error) {
	for _, audiences := range [][]string{{Audience}, nil} {
		var review struct {
			Status struct {
				Authenticated bool
				Audiences     []string
				User          struct {
					Username, UID string
					Groups        []string
					Extra         map[string][]string
				}
			}
		}
		spec := map[string]any{"token": token, "audiences": audiences}
		if err := k.call(ctx, "/apis/authentication.k8s.io/v1/tokenreviews", spec, &review); err != nil {
			return identity{}, unavailable(err)
		}
		status := review.Status
		if !status.Authenticated || status.User.Username == "" || audiences != nil && !slices.Contains(status.Audiences, Audience) {
			continue
		}
		id := identity{Name: status.User.Username, UID: status.User.UID, Groups: status.User.Groups, Extra: status.User.Extra}
		if expiry := unverifiedClaims(token).Expiry; expiry > 0 { // the API server has verified it
			id.expires = time.Unix(int64(expiry), 0)
		}
		return id, nil
	}
	return identity{}, ErrUnauthenticated
}

type claims struct {
	Issuer   string  `json:"iss"`
	Expiry   float64 `json:"exp"`
	Audience any     `json:"aud"` // a string or a list
}

func (c claims) isFor(client string) bool {
	list, _ := c.Audience.([]any)
	return c.Audience == client || slices.Contains(list, any(client))
}

// unverifiedClaims returns the claims of a JWT, or none for another kind of token.
func unverifiedClaims(token string) (out claims) {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return claims{}
	}
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil || json.Unmarshal(payload, &out) != nil {
		return claims{}
	}
	return out
}

// action is an RBAC permission.
type action struct{ verb, group, resource string }

// The resources of writes and taps exist only in RBAC, so no built-in role but cluster-admin includes them.
var (
	viewAction  = action{"list", "", "pods"}
	writeAction = action{"update", "dashboard.isthmus.dev", "routes"}
	tapAction   = action{"create", "dashboard.isthmus.dev", "taps"}
)

func (k *Kubernetes) permissions(ctx context.Context, id identity) (viewer scope.Viewer, err error) {
	var list struct {
		Items []struct{ Metadata struct{ Name string } }
	}
	if err := k.call(ctx, "/api/v1/namespaces?resourceVersion=0", nil, &list); err != nil {
		return viewer, err
	}
	var namespaces []string
	for _, item := range list.Items {
		namespaces = append(namespaces, item.Metadata.Name)
	}
	viewer.Name = id.Name
	if viewer.View, err = k.where(ctx, id, viewAction, append(namespaces, "*")); err != nil {
		return viewer, err
	}
	if namespaces = append(namespaces, "*"); !viewer.View.IsAll() {
		namespaces = viewer.View.Namespaces()
	}
	if viewer.Write, err = k.where(ctx, id, writeAction, namespaces); err != nil {
		return viewer, err
	}
	viewer.Tap, err = k.where(ctx, id, tapAction, namespaces)
	return viewer, err
}

// where returns those of the namespaces in which the user may act. If the last one is "*", it is checked first.
func (k *Kubernetes) where(ctx context.Context, id identity, a action, namespaces []string) (scope.Scope, error) {
	if last := len(namespaces) - 1; last >= 0 && namespaces[last] == "*" {
		if ok, err := k.allows(ctx, id, a, ""); err != nil {
			return scope.Scope{}, err
		} else if ok {
			return scope.All(), nil
		}
		namespaces = namespaces[:last]
	}
	allowed := make([]string, len(namespaces))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(reviewsAtOnce)
	for i, namespace := range namespaces {
		group.Go(func() error {
			ok, err := k.allows(ctx, id, a, namespace)
			if ok {
				allowed[i] = namespace
			}
			return err
		})
	}
	err := group.Wait()
	return scope.Of(allowed...), err
}

func (k *Kubernetes) allows(ctx context.Context, id identity, a action, namespace string) (bool, error) {
	var review struct{ Status struct{ Allowed bool } }
	err := k.call(ctx, "/apis/authorization.k8s.io/v1/subjectaccessreviews", map[string]any{
		"user": id.Name, "uid": id.UID, "groups": id.Groups, "extra": id.Extra,
		"resourceAttributes": map[string]string{"namespace": namespace, "verb": a.verb, "group": a.group, "resource": a.resource},
	}, &review)
	return review.Status.Allowed, err
}
