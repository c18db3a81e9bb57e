// Package apiserver connects to a Kubernetes API server, and gives its errors a code and a hint. The control plane's registry
// (discovery/kube) and the CLI's installer (cli/kube) share it.
package apiserver

import (
	"context"
	"encoding/json"
	"fmt"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/pager"
)

// known are the types that are read and written as such; all others are JSON here. (The client that has all of them,
// client-go/kubernetes, would add 20 MB to each program.)
var known = func() serializer.CodecFactory {
	s := runtime.NewScheme()
	for _, add := range []func(*runtime.Scheme) error{corev1.AddToScheme, discoveryv1.AddToScheme, authenticationv1.AddToScheme, admissionregistrationv1.AddToScheme} {
		if err := add(s); err != nil {
			panic(err) // two types of one name: these packages alone decide it
		}
	}
	return serializer.NewCodecFactory(s)
}()

// Client connects to one API server, as one account.
type Client struct {
	Connection *rest.Config
	Dynamic    dynamic.Interface
	Metadata   metadata.Interface

	apis map[schema.GroupVersion]*rest.RESTClient
}

// Open prepares a client. It sends no request.
func Open(c Config) (*Client, error) {
	connection, err := c.connect()
	if err != nil {
		return nil, err
	}
	return New(connection)
}

// New is Open for a connection that is already configured.
func New(connection *rest.Config) (*Client, error) {
	var err error
	out := &Client{Connection: connection, apis: map[schema.GroupVersion]*rest.RESTClient{}}
	if out.Dynamic, err = dynamic.NewForConfig(connection); err != nil {
		return nil, fmt.Errorf("connect to %s: %w", connection.Host, err)
	}
	if out.Metadata, err = metadata.NewForConfig(connection); err != nil {
		return nil, fmt.Errorf("connect to %s: %w", connection.Host, err)
	}
	for _, version := range []schema.GroupVersion{corev1.SchemeGroupVersion, discoveryv1.SchemeGroupVersion, authenticationv1.SchemeGroupVersion, admissionregistrationv1.SchemeGroupVersion} {
		typed := rest.CopyConfig(connection)
		typed.GroupVersion, typed.APIPath, typed.NegotiatedSerializer = &version, "/apis", known.WithoutConversion()
		if version.Group == "" {
			typed.APIPath = "/api"
		}
		typed.ContentType, typed.AcceptContentTypes = runtime.ContentTypeProtobuf, runtime.ContentTypeProtobuf+","+runtime.ContentTypeJSON
		if out.apis[version], err = rest.RESTClientFor(typed); err != nil {
			return nil, fmt.Errorf("connect to %s: %w", connection.Host, err)
		}
	}
	return out, nil
}

// API returns the typed client of v1 of the core, discovery, authentication or admissionregistration group, and nil for any other.
func (c *Client) API(version schema.GroupVersion) *rest.RESTClient { return c.apis[version] }

// Core returns the typed client of the core group.
func (c *Client) Core() *rest.RESTClient { return c.API(corev1.SchemeGroupVersion) }

// Read decodes the JSON document at a path, such as one of API discovery.
func (c *Client) Read(ctx context.Context, path string, into any) error {
	text, err := c.Core().Get().AbsPath(path).SetHeader("Accept", "application/json").DoRaw(ctx)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}

// EachOf lists objects of one kind, by pages, until each returns an error.
func EachOf(ctx context.Context, of dynamic.ResourceInterface, each func(*unstructured.Unstructured) error) error {
	page := func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) { return of.List(ctx, o) }
	return pager.New(page).EachListItem(ctx, metav1.ListOptions{}, func(item runtime.Object) error {
		return each(item.(*unstructured.Unstructured)) // a list of those has no others
	})
}
