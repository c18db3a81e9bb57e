package kube

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"isthmus.dev/isthmus/mesh"
)

// podServer lists pods. Like a watch cache, it ignores the limit of a request with a resourceVersion.
func podServer(t *testing.T, pods []object, streams bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		query, out := r.URL.Query(), json.NewEncoder(w)
		if !strings.Contains(query.Get("fieldSelector"), "status.phase!=Succeeded") {
			t.Errorf("%s requests finished pods", r.URL)
		}
		w.Header().Set("Content-Type", "application/json")
		switch {
		case query.Has("watch") && streams:
			for _, p := range pods {
				_ = out.Encode(object{"type": "ADDED", "object": p})
			}
			end := object{"resourceVersion": "1", "annotations": object{"k8s.io/initial-events-end": "true"}}
			_ = out.Encode(object{"type": "BOOKMARK", "object": object{"apiVersion": "v1", "kind": "Pod", "metadata": end}})
		case query.Has("watch"):
			w.WriteHeader(http.StatusUnprocessableEntity)
		default:
			if streams || query.Has("resourceVersion") || query.Get("limit") != strconv.Itoa(podPage) {
				t.Errorf("unexpected list %s", r.URL)
			}
			from, _ := strconv.Atoi(query.Get("continue"))
			to, metadata := min(from+podPage, len(pods)), object{}
			if to < len(pods) {
				metadata["continue"] = strconv.Itoa(to)
			}
			_ = out.Encode(object{"apiVersion": "v1", "kind": "PodList", "metadata": metadata, "items": pods[from:to]})
		}
	}
}

func TestListsRetainNoWholePod(t *testing.T) {
	var pods []object
	for i := range 2*podPage + 1 {
		pods = append(pods, object{"apiVersion": "v1", "kind": "Pod", "metadata": object{"namespace": "shop", "name": fmt.Sprint(i)}})
	}
	for _, streams := range []bool{false, true} {
		server := httptest.NewServer(podServer(t, pods, streams))
		t.Cleanup(server.Close)
		client, err := newClient(&rest.Config{Host: server.URL, QPS: -1})
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		reduced := 0
		s := client.NewSource(SourceConfig{Logger: slog.New(slog.DiscardHandler), Send: func(context.Context, ...mesh.Update) error {
			cancel() // the first step must be complete
			return nil
		}})
		f := s.connect(ctx, s.podFeed())
		f.set = func(o any) []mesh.Update {
			if _, ok := o.(*reducedPod); ok {
				reduced++
			}
			return s.setPod(o)
		}
		f.reflector(client).RunWithContext(ctx)
		cancel()
		if reduced != len(pods) || len(s.pods) != len(pods) {
			t.Errorf("streamed %t: %d pods, of which %d arrived reduced; want %d", streams, len(s.pods), reduced, len(pods))
		}
	}
}
