package kube

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"sync"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
	"k8s.io/klog/v2"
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

// LogTo has the libraries that speak to API servers write to a log, all of the process.
func LogTo(log *slog.Logger) { klog.SetSlogLogger(log) }

// manager is who has written a field, where several write an object.
const manager = "isthmus-controlplane"

// Client speaks to one API server, as one account.
type Client struct {
	connection *rest.Config
	dynamic    dynamic.Interface
	metadata   metadata.Interface
	discovery  *discovery
	apis       map[schema.GroupVersion]*rest.RESTClient
	kinds      sync.Map // schema.GroupVersionKind to metav1.APIResource; see resourceOf
}

// Open prepares a client. Nothing is asked yet.
func Open(c Config) (*Client, error) {
	connection, err := c.connect()
	if err != nil {
		return nil, err
	}
	return newClient(connection)
}

func newClient(connection *rest.Config) (*Client, error) {
	var err error
	out := &Client{connection: connection, apis: map[schema.GroupVersion]*rest.RESTClient{}}
	if out.dynamic, err = dynamic.NewForConfig(connection); err != nil {
		return nil, fmt.Errorf("connect to %s: %w", connection.Host, err)
	}
	if out.metadata, err = metadata.NewForConfig(connection); err != nil {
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
	out.discovery = &discovery{api: out.core()}
	return out, nil
}

// Dynamic returns the client for objects of any kind. Its users share the client's discovery through its method Serves.
func (c *Client) Dynamic() dynamic.Interface {
	return struct {
		dynamic.Interface
		*discovery
	}{c.dynamic, c.discovery}
}

func (c *Client) core() *rest.RESTClient { return c.apis[corev1.SchemeGroupVersion] }

// put makes an object as it is said to be, whatever it was, and keeps what others have written of it (server-side apply). The object has
// its apiVersion and kind.
func put(ctx context.Context, api *rest.RESTClient, resource, namespace, name string, object any) error {
	text, err := json.Marshal(object)
	if err != nil {
		return err
	}
	return api.Patch(types.ApplyPatchType).NamespaceIfScoped(namespace, namespace != "").Resource(resource).Name(name).
		Param("fieldManager", manager).Param("force", "true").Body(text).Do(ctx).Error()
}
