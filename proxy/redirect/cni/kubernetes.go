package cni

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"isthmus.dev/isthmus/internal/incluster"
	"isthmus.dev/isthmus/mesh"
)

// maxObject exceeds the size of any object that etcd stores, in bytes.
const maxObject = 8 << 20

var (
	errNotFound = errors.New("not found")
	errDenied   = errors.New("access denied")
)

// objectName matches the names of pods and namespaces, none of which can alter a URL. A counted repetition would take 200 kB in
// every sidecar.
var objectName = regexp.MustCompile(`^[a-z0-9][a-z0-9.-]*$`)

type apiClient struct{ incluster.Client }

// get reads a namespaced object. group is the path of its API, such as "api/v1".
func (c *apiClient) get(ctx context.Context, group, resource, namespace, name string, object any) error {
	if !objectName.MatchString(namespace) || !objectName.MatchString(name) || max(len(namespace), len(name)) > 253 {
		return errNotFound
	}
	ctx, cancel := context.WithTimeout(ctx, apiTimeout)
	defer cancel()
	answer, err := c.Get(ctx, strings.Join([]string{"", group, "namespaces", namespace, resource, name}, "/"))
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	switch answer.StatusCode {
	case http.StatusOK:
		return json.NewDecoder(io.LimitReader(answer.Body, maxObject)).Decode(object)
	case http.StatusNotFound:
		return errNotFound
	case http.StatusUnauthorized, http.StatusForbidden:
		return fmt.Errorf("%w (%s)", errDenied, answer.Status)
	}
	return fmt.Errorf("the API server responded with %s", answer.Status)
}

type metadata struct {
	UID               string `json:"uid"`
	DeletionTimestamp string `json:"deletionTimestamp"`
}

type container struct {
	Name string   `json:"name"`
	Args []string `json:"args"`
}

type podSpec struct {
	NodeName       string      `json:"nodeName"`
	InitContainers []container `json:"initContainers"`
	Containers     []container `json:"containers"`
}

type pod struct {
	Metadata metadata `json:"metadata"`
	Spec     podSpec  `json:"spec"`
	Status   struct {
		PodIP string `json:"podIP"`
	} `json:"status"`
}

type daemonSet struct {
	Metadata metadata `json:"metadata"`
	Spec     struct {
		Template struct {
			Spec podSpec `json:"spec"`
		} `json:"template"`
	} `json:"spec"`
}

// redirectArgs returns the arguments of the redirect that the pod waits for. It reports false for a pod without a
// sidecar, and for one whose init container installs the rules itself.
func (p *pod) redirectArgs() ([]string, bool) {
	for _, c := range p.Spec.InitContainers {
		if i := slices.Index(c.Args, "--"); c.Name == mesh.InitContainer && i > 0 && c.Args[0] == mesh.AwaitRedirectCommand {
			return c.Args[i+1:], true
		}
	}
	return nil, false
}
