package kubelist

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"

	"isthmus.dev/isthmus/cli/migrate"
)

// onlyNames prefers a table, because kubectl apply copies a Secret's contents into an annotation.
const onlyNames = "application/json;as=Table;g=meta.k8s.io;v=v1,application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"

// istioSecrets returns Istio's remote Secrets and its CA's in a namespace, as objects with only a name and the label of a remote one.
func (c Client) istioSecrets(ctx context.Context, namespace string) (out []map[string]any, err error) {
	add := func(name string, labels map[string]any) {
		out = append(out, map[string]any{"apiVersion": "v1", "kind": "Secret", "metadata": map[string]any{
			"namespace": namespace, "name": name, "labels": labels,
		}})
	}
	remote, err := c.secretNames(ctx, namespace, "labelSelector", migrate.RemoteSecretLabel+"=true")
	if err != nil {
		return nil, err
	}
	for _, name := range remote {
		add(name, map[string]any{migrate.RemoteSecretLabel: "true"})
	}
	named, err := c.secretNames(ctx, namespace, "fieldSelector", "metadata.name="+migrate.CASecret)
	if slices.Contains(named, migrate.CASecret) {
		add(migrate.CASecret, nil)
	}
	return out, err
}

// secretAnnotations returns nil if the user may not get the Secret. The plan then says that it does not know its cluster.
func (c Client) secretAnnotations(ctx context.Context, namespace, name string) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	connection, err := connectionTo(c.At)
	if err != nil {
		return nil
	}
	api, err := metadata.NewForConfig(connection)
	if err != nil {
		return nil
	}
	found, err := api.Resource(corev1.SchemeGroupVersion.WithResource("secrets")).Namespace(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil
	}
	return found.Annotations
}

func (c Client) secretNames(ctx context.Context, namespace, selector, value string) (names []string, err error) {
	connection, err := connectionTo(c.At)
	if err != nil {
		return nil, err
	}
	connection = metadata.ConfigFor(connection)
	connection.GroupVersion, connection.APIPath = &corev1.SchemeGroupVersion, "/api"
	api, err := rest.RESTClientFor(connection)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", connection.Host, err)
	}
	body, err := api.Get().Namespace(namespace).Resource("secrets").SetHeader("Accept", onlyNames).
		Param(selector, value).Param("includeObject", "None").DoRaw(ctx)
	var list struct {
		Rows  []struct{ Cells [1]string }
		Items []struct{ Metadata struct{ Name string } }
	}
	if err == nil {
		err = json.Unmarshal(body, &list)
	}
	if err != nil {
		return nil, fmt.Errorf("list the names of Secrets in %s: %w", namespace, err)
	}
	for _, row := range list.Rows {
		names = append(names, row.Cells[0])
	}
	for _, item := range list.Items {
		names = append(names, item.Metadata.Name)
	}
	return names, nil
}
