package kubelist

import (
	"context"
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"

	"isthmus.dev/isthmus/cmd/isthmus/internal/migrate"
)

// onlyNames prefers a table, because kubectl apply copies a Secret's contents into an annotation.
const onlyNames = "application/json;as=Table;g=meta.k8s.io;v=v1,application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"

// remoteSecrets returns Istio's remote Secrets in a namespace, as objects with only a name and the label that marks them.
func (c Client) remoteSecrets(ctx context.Context, namespace string) (out []map[string]any, err error) {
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
		Param("labelSelector", migrate.RemoteSecretLabel+"=true").Param("includeObject", "None").DoRaw(ctx)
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
	add := func(name string) {
		out = append(out, map[string]any{"apiVersion": "v1", "kind": "Secret", "metadata": map[string]any{
			"namespace": namespace, "name": name, "labels": map[string]any{migrate.RemoteSecretLabel: "true"},
		}})
	}
	for _, row := range list.Rows {
		add(row.Cells[0])
	}
	for _, item := range list.Items {
		add(item.Metadata.Name)
	}
	return out, nil
}
