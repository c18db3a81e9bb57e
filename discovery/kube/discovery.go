package kube

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"isthmus.dev/isthmus/discovery/kube/apiserver"
)

// discovery caches the API server's discovery documents for all watches of a process. One conditional request in each
// discoverEvery shows whether any API has changed.
type discovery struct {
	server *apiserver.Client

	mu               sync.Mutex // guards the rest, and is held during requests
	tag              string
	checked, expires time.Time
	documents        map[string][]byte // by path; nil for one that does not exist
}

func (d *discovery) read(ctx context.Context, path string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	d.mu.Lock()
	defer d.mu.Unlock()
	if now := time.Now(); now.Sub(d.checked) >= discoverEvery {
		if tag := d.currentTag(ctx); tag == "" || tag != d.tag {
			// The documents can lag behind the tag, so the next check discards them again.
			d.tag, d.documents, d.expires = tag, map[string][]byte{}, now
		} else if now.After(d.expires) {
			d.documents, d.expires = map[string][]byte{}, now.Add(10*time.Minute)
		}
		d.checked = time.Now()
	}
	text, cached := d.documents[path]
	if !cached {
		if err := d.server.Read(ctx, path, (*json.RawMessage)(&text)); err != nil && !apierrors.IsNotFound(err) {
			return err
		}
		d.documents[path] = text
	}
	if text == nil {
		return apierrors.NewNotFound(schema.GroupResource{Resource: "API"}, path)
	}
	return json.Unmarshal(text, into)
}

// currentTag returns the ETag of aggregated discovery (KEP-3352), or "" if there is none.
func (d *discovery) currentTag(ctx context.Context) string {
	const aggregated = "application/json;g=apidiscovery.k8s.io;as=APIGroupDiscoveryList;v="
	header := http.Header{"Accept": {aggregated + "v2," + aggregated + "v2beta1"}, "If-None-Match": {d.tag}}
	request := &http.Request{URL: d.server.Core().Get().AbsPath("/apis").URL(), Header: header}
	response, err := d.server.Core().Client.Do(request.WithContext(ctx))
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	return response.Header.Get("ETag")
}

// Serves reports whether the API server has a resource of a named API group.
func (d *discovery) Serves(ctx context.Context, r schema.GroupVersionResource) (bool, error) {
	var list metav1.APIResourceList
	if err := d.read(ctx, "/apis/"+r.GroupVersion().String(), &list); err != nil && !apierrors.IsNotFound(err) {
		return false, err
	}
	return slices.ContainsFunc(list.APIResources, func(found metav1.APIResource) bool { return found.Name == r.Resource }), nil
}
