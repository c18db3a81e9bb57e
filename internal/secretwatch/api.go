package secretwatch

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"isthmus.dev/isthmus/internal/incluster"
)

const (
	listTimeout = 5 * time.Second
	watchLife   = 10 * time.Minute
	// maxList limits a response with one Secret, which holds at most 1 MiB before base64, in bytes.
	maxList = 4 << 20
)

// API is the Secrets at an API server. A name is in Namespace unless it has the form NAMESPACE/NAME.
type API struct {
	incluster.Client
	Namespace string
}

// InCluster returns the API as a pod's service account sees it.
func InCluster(namespace string) API { return API{Client: incluster.New(), Namespace: namespace} }

type secret struct {
	Data map[string][]byte `json:"data"`
}

// open sends a request for the Secrets that have a name, and returns the body of a successful response.
func (a API) open(ctx context.Context, name string, query url.Values) (io.ReadCloser, error) {
	namespace, short, qualified := strings.Cut(name, "/")
	if !qualified {
		namespace, short = a.Namespace, name
	}
	query.Set("fieldSelector", "metadata.name="+short)
	response, err := a.Get(ctx, "/api/v1/namespaces/"+namespace+"/secrets?"+query.Encode())
	if err != nil {
		return nil, err
	}
	if response.StatusCode == http.StatusOK {
		return response.Body, nil
	}
	response.Body.Close()
	if response.StatusCode == http.StatusForbidden {
		return nil, fs.ErrPermission
	}
	return nil, fmt.Errorf("the API server responded %s", response.Status)
}

// list returns a Secret, or nil if it does not exist, and the resource version from which to watch it.
func (a API) list(ctx context.Context, name string) (found *secret, version string, err error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	body, err := a.open(ctx, name, url.Values{})
	if err != nil {
		return nil, "", err
	}
	defer body.Close()
	var list struct {
		Metadata struct {
			ResourceVersion string `json:"resourceVersion"`
		} `json:"metadata"`
		Items []*secret `json:"items"`
	}
	if err := json.NewDecoder(io.LimitReader(body, maxList)).Decode(&list); err != nil {
		return nil, "", errors.New("the API server's response is incomplete")
	}
	if len(list.Items) > 0 {
		found = list.Items[0]
	}
	return found, list.Metadata.ResourceVersion, nil
}

// watch reports the changes of a Secret after a version, until the watch ends for any reason.
func (a API) watch(ctx context.Context, name, version string, emit func(map[string][]byte, error)) {
	ctx, cancel := context.WithTimeout(ctx, watchLife+listTimeout)
	defer cancel()
	body, err := a.open(ctx, name, url.Values{"watch": {"true"}, "resourceVersion": {version}, "timeoutSeconds": {strconv.Itoa(int(watchLife.Seconds()))}})
	if err != nil {
		return
	}
	defer body.Close()
	for decoder := json.NewDecoder(body); ; {
		var event struct {
			Type   string `json:"type"`
			Object secret `json:"object"`
		}
		if decoder.Decode(&event) != nil {
			return
		}
		switch event.Type {
		case "ADDED", "MODIFIED":
			emit(event.Object.Data, nil)
		case "DELETED":
			emit(nil, fs.ErrNotExist)
		case "ERROR":
			return
		}
	}
}
