package secretwatch

import (
	"context"
	"encoding/base64"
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
	"isthmus.dev/isthmus/mesh"
)

const (
	listTimeout = 5 * time.Second
	watchLife   = 10 * time.Minute
	// maxList limits a response with one Secret, which holds at most 1 MiB before base64, in bytes.
	maxList = 4 << 20
)

// API is the Secrets at an API server. A name is in Namespace unless it has the form NAMESPACE/NAME.
// One from [mesh.ConfigMapSecret] is that of a ConfigMap.
type API struct {
	incluster.Client
	Namespace string
}

// InCluster returns the API as a pod's service account sees it.
func InCluster(namespace string) API { return API{Client: incluster.New(), Namespace: namespace} }

type secret struct {
	Data map[string]string `json:"data"`
}

// decoded returns the data of the Secret or ConfigMap that is followed by a name. Only a Secret's values are in base64.
func (s *secret) decoded(name string) (map[string][]byte, error) {
	if s.Data == nil {
		return nil, nil
	}
	_, _, plain := mesh.ParseConfigMapSecret(name)
	out := make(map[string][]byte, len(s.Data))
	for key, value := range s.Data {
		data, err := []byte(value), error(nil)
		if !plain {
			data, err = base64.StdEncoding.DecodeString(value)
		}
		if err != nil {
			return nil, errors.New("the API server's response is not in base64")
		}
		out[key] = data
	}
	return out, nil
}

// open sends a request for the Secrets that have a name, and returns the body of a successful response.
func (a API) open(ctx context.Context, name string, query url.Values) (io.ReadCloser, error) {
	namespace, short, qualified := strings.Cut(name, "/")
	if !qualified {
		namespace, short = a.Namespace, name
	}
	resource := "secrets"
	if _, configMap, ok := mesh.ParseConfigMapSecret(name); ok {
		resource, short = "configmaps", configMap
	}
	query.Set("fieldSelector", "metadata.name="+short)
	response, err := a.Get(ctx, "/api/v1/namespaces/"+namespace+"/"+resource+"?"+query.Encode())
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
			emit(event.Object.decoded(name))
		case "DELETED":
			emit(nil, fs.ErrNotExist)
		case "ERROR":
			return
		}
	}
}
