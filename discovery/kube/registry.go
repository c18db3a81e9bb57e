package kube

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
)

// Registry reads what is configured from the API server.
type Registry struct{ client *Client }

// Registry is that of the client's cluster.
func (c *Client) Registry() Registry { return Registry{c} }

// ResourceOf is where objects of a kind are, in the version that is made here.
func ResourceOf(kind string) (schema.GroupVersionResource, error) {
	k, ok := config.KindNamed(kind)
	if !ok {
		return schema.GroupVersionResource{}, fmt.Errorf("unknown kind %q", kind)
	}
	return schema.GroupVersionResource{Group: k.Group, Version: k.Versions[0], Resource: k.Resource()}, nil
}

func stored(u *unstructured.Unstructured) (config.Stored, error) {
	text, err := jsonOf(u)
	return config.Stored{
		Name: mesh.ObjectName{Kind: kindOf(u), Namespace: u.GetNamespace(), Name: u.GetName()}, JSON: text, Version: versionOf(u), Created: u.GetCreationTimestamp().Unix(),
	}, err
}

// Get reads one object; config.ErrNotFound if there is none.
func (r Registry) Get(ctx context.Context, name mesh.ObjectName) (config.Stored, error) {
	resource, err := ResourceOf(name.Kind)
	if err != nil {
		return config.Stored{}, err
	}
	u, err := r.client.server.Dynamic.Resource(resource).Namespace(name.Namespace).Get(ctx, name.Name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return config.Stored{}, fmt.Errorf("%s: %w", name, config.ErrNotFound)
	} else if err != nil {
		return config.Stored{}, r.client.server.Explain(err, "read "+name.String())
	}
	return stored(u)
}

// Read reads the objects of some names, one after the other. What does not exist is left out.
func (r Registry) Read(ctx context.Context, names ...mesh.ObjectName) ([]config.Stored, error) {
	var out []config.Stored
	for _, name := range names {
		one, err := r.Get(ctx, name)
		if errors.Is(err, config.ErrNotFound) {
			continue
		} else if err != nil {
			return nil, err
		}
		out = append(out, one)
	}
	return out, nil
}

// History has the present version alone: an API server shows no other.
func (r Registry) History(ctx context.Context, name mesh.ObjectName, _ int) ([]config.Stored, error) {
	now, err := r.Get(ctx, name)
	if err != nil {
		return nil, err
	}
	return []config.Stored{now}, nil
}

// List reads objects, ordered by kind, namespace and name, and gives the version of the list, or of the last one of several.
func (r Registry) List(ctx context.Context, q config.Query) ([]config.Stored, int64, error) {
	var out []config.Stored
	var version int64
	for _, k := range config.Kinds() {
		if q.Kind != "" && q.Kind != k.Name {
			continue
		}
		resource, err := ResourceOf(k.Name)
		if err != nil {
			return nil, 0, err
		}
		all, err := r.client.server.Dynamic.Resource(resource).Namespace(q.Namespace).List(ctx, metav1.ListOptions{})
		if apierrors.IsNotFound(err) {
			continue // the cluster has no such API
		} else if err != nil {
			return nil, 0, r.client.server.Explain(err, "list "+resource.Resource)
		}
		version, _ = strconv.ParseInt(all.GetResourceVersion(), 10, 64)
		for i := range all.Items {
			one, err := stored(&all.Items[i])
			if err != nil {
				return nil, 0, err
			}
			out = append(out, one)
		}
	}
	slices.SortFunc(out, func(a, b config.Stored) int {
		return cmp.Or(cmp.Compare(a.Name.Kind, b.Name.Kind), cmp.Compare(a.Name.Namespace, b.Name.Namespace), cmp.Compare(a.Name.Name, b.Name.Name))
	})
	return out, version, nil
}

// Watch calls each with every change of objects of one kind after a version, until ctx ends, the version is no longer kept
// (config.ErrCompacted), or each returns an error.
func (r Registry) Watch(ctx context.Context, q config.Query, after int64, each func(config.Event) error) error {
	resource, err := ResourceOf(q.Kind)
	if err != nil {
		return err
	}
	for {
		changes, err := r.client.server.Dynamic.Resource(resource).Namespace(q.Namespace).Watch(ctx, metav1.ListOptions{ResourceVersion: strconv.FormatInt(after, 10)})
		if apierrors.IsResourceExpired(err) || apierrors.IsGone(err) {
			return config.ErrCompacted
		} else if err != nil {
			return r.client.server.Explain(err, "watch "+resource.Resource)
		}
		after, err = events(changes, after, each)
		changes.Stop()
		if ctx.Err() != nil {
			return ctx.Err()
		} else if err != nil {
			return err
		}
	}
}

// events hands on changes until the server ends the watch, which it does now and then.
func events(changes watch.Interface, after int64, each func(config.Event) error) (int64, error) {
	for e := range changes.ResultChan() {
		if e.Type == watch.Error {
			if err := apierrors.FromObject(e.Object); !apierrors.IsResourceExpired(err) && !apierrors.IsGone(err) {
				return after, err
			}
			return after, config.ErrCompacted
		}
		u, ok := e.Object.(*unstructured.Unstructured)
		if !ok {
			continue
		}
		one, err := stored(u)
		if err != nil {
			return after, err
		}
		after = one.Version
		event := config.Event{Stored: one, Deleted: e.Type == watch.Deleted}
		if event.Deleted {
			event.JSON = nil
		}
		if err := each(event); err != nil {
			return after, err
		}
	}
	return after, nil
}
