//go:build integration

package dashboard

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/dashboard/auth"
)

// registry keeps the versions of one VirtualService, and takes a change only of the newest.
type registry struct {
	adminrpc.UnimplementedConfigServer
	mu       sync.Mutex // guards versions
	versions []*adminpb.Object
}

func (r *registry) History(context.Context, *adminpb.HistoryRequest) (*adminpb.HistoryResponse, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return &adminpb.HistoryResponse{Objects: append([]*adminpb.Object{}, r.versions...)}, nil
}

func (r *registry) Apply(_ context.Context, a *adminpb.ApplyRequest) (*adminpb.ApplyResponse, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.versions[0]
	if a.GetExpect()["VirtualService shop/reviews"] != now.GetVersion() {
		return nil, status.Error(codes.Aborted, "somebody has changed it")
	}
	next := &adminpb.Object{Kind: now.GetKind(), Namespace: now.GetNamespace(), Name: now.GetName(), Version: now.GetVersion() + 1, Json: a.GetFiles()[0].GetYaml()}
	r.versions = append([]*adminpb.Object{next}, r.versions...)
	return &adminpb.ApplyResponse{Applied: true, Objects: []*adminpb.Object{next}}, nil
}

func (r *registry) weights() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var o struct {
		Spec struct {
			HTTP []struct{ Route []struct{ Weight int } }
		}
	}
	_ = json.Unmarshal(r.versions[0].GetJson(), &o) // the test fails then
	return fmt.Sprint(o.Spec.HTTP)
}

const reviewsRoute = `{"apiVersion":"networking.istio.io/v1","kind":"VirtualService","metadata":{"name":"reviews","namespace":"shop"},"spec":{"hosts":["reviews"],` +
	`"http":[{"route":[{"destination":{"host":"reviews","subset":"v1"},"weight":90},{"destination":{"host":"reviews","subset":"v2"},"weight":10}]}]}}`

// TestChangeRoute: only a page that was let in changes a route, only where the dashboard may, and only what the person has seen.
func TestChangeRoute(t *testing.T) {
	kept := &registry{versions: []*adminpb.Object{{Kind: "VirtualService", Namespace: "shop", Name: "reviews", Version: 7, Json: []byte(reviewsRoute)}}}
	shows, shown := serveWith(t, &plane{config: kept}, Config{Bearer: bearer})
	writes, address := serveWith(t, &plane{config: kept}, Config{Bearer: bearer, AllowWrites: true})
	reader, page := enter(t, shows, shown), enter(t, writes, address)
	program := http.Header{"Authorization": {"Bearer " + bearer}, "Origin": {"http://" + address}}
	foreign := page.Clone()
	foreign.Set("Origin", "http://evil.example.com")
	none := page.Clone()
	none.Del("Origin")
	for _, test := range []struct {
		why     string
		address string
		who     http.Header
		what    string
		want    int
		says    string
		weights string
	}{
		{"a dashboard that only shows", shown, reader, `{"version":7,"weights":"v1=50,v2=50"}`, http.StatusForbidden, "--allow-writes", "90 10"},
		{"nobody", address, http.Header{}, `{"version":7,"weights":"v1=50,v2=50"}`, http.StatusUnauthorized, "not_admitted", "90 10"},
		{"a program", address, program, `{"version":7,"weights":"v1=50,v2=50"}`, http.StatusForbidden, "isthmus apply", "90 10"},
		{"a page of others", address, foreign, `{"version":7,"weights":"v1=50,v2=50"}`, http.StatusForbidden, "", "90 10"},
		{"who does not say where it comes from", address, none, `{"version":7,"weights":"v1=50,v2=50"}`, http.StatusForbidden, "not_admitted", "90 10"},
		{"not 100 together", address, page, `{"version":7,"weights":"v1=50,v2=60"}`, http.StatusBadRequest, "add up to 110", "90 10"},
		{"no such route", address, page, `{"version":7,"route":"http[1]","weights":"v1=100"}`, http.StatusBadRequest, "has no route", "90 10"},
		{"half a change", address, page, `{"version":7,`, http.StatusBadRequest, "invalid request body", "90 10"},
		{"a huge one", address, page, `{"weights":"` + strings.Repeat("a", longestChange) + `"}`, http.StatusBadRequest, "invalid request body", "90 10"},
		{"there is nothing to go back to", address, page, `{"version":7}`, http.StatusNotFound, "no_such_version", "90 10"},
		{"as it was seen", address, page, `{"version":7,"weights":"v1=50,v2=50"}`, http.StatusOK, `"version":8`, "50 50"},
		{"somebody was faster", address, page, `{"version":7,"weights":"v1=0,v2=100"}`, http.StatusConflict, "somebody has changed it", "50 50"},
		{"undone", address, page, `{"version":8}`, http.StatusOK, `"version":9`, "90 10"},
	} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+test.address+api+"route/shop/reviews", strings.NewReader(test.what))
		if err != nil {
			t.Fatal(err)
		}
		r.Header = test.who
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(answer.Body)
		answer.Body.Close()
		if err != nil || answer.StatusCode != test.want || !strings.Contains(string(text), test.says) {
			t.Errorf("%s: %d %.300s, want %d with %q", test.why, answer.StatusCode, text, test.want, test.says)
		}
		if got := strings.NewReplacer("{", "", "}", "", "[", "", "]", "").Replace(kept.weights()); got != test.weights {
			t.Errorf("%s: the weights are %s, want %s", test.why, got, test.weights)
		}
	}
}

// enter gives what a page sends that was let in.
func enter(t *testing.T, s *Server, address string) http.Header {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+address+"/login", strings.NewReader(`{"token":"`+s.door.Token()+`"}`))
	if err != nil {
		t.Fatal(err)
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	var said struct{ Secret string }
	if err := json.NewDecoder(answer.Body).Decode(&said); err != nil || len(answer.Cookies()) != 1 {
		t.Fatalf("%d: %v", answer.StatusCode, err)
	}
	c := answer.Cookies()[0]
	return http.Header{auth.PageSecretHeader: {said.Secret}, "Cookie": {c.Name + "=" + c.Value}, "Origin": {"http://" + address}}
}
