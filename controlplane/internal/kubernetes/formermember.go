package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// formerFile, in the leaders' directory, lists the memberships that this cluster had before it lost its state Secrets,
// one CLUSTER.FEDERATION a line.
const formerFile = "former-memberships"

// maxFormer limits formerFile, because any namespace's owner can write a root CA ConfigMap.
const maxFormer = 100

// recall looks for the traces of a membership whose state was lost: the root CA ConfigMaps, which outlive the state
// Secrets and the system namespace. It must precede the rootPublisher, which deletes one of them in a cluster that is in no
// federation.
func (d *declared) recall(ctx context.Context, api dynamic.Interface) error {
	if d.empty() {
		return nil
	}
	if _, err := d.leaders.Read(memberFile); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	stored, err := d.leaders.Read(formerFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	d.former = strings.Fields(string(stored))
	ctx, cancel := context.WithTimeout(ctx, declaredTimeout)
	defer cancel()
	byName := metav1.ListOptions{FieldSelector: "metadata.name=" + mesh.RootMap}
	maps, err := api.Resource(corev1.SchemeGroupVersion.WithResource("configmaps")).List(ctx, byName)
	if err != nil {
		return fmt.Errorf("list the ConfigMaps %s, to find an earlier membership: %w", mesh.RootMap, err)
	}
	known := len(d.former)
	for _, item := range maps.Items {
		text, _, _ := unstructured.NestedString(item.Object, "data", mesh.ControlPlaneKey)
		id, err := mesh.ParseSPIFFEID(text)
		if err == nil && len(d.former) < maxFormer && !slices.Contains(d.former, string(id.TrustDomain)) {
			d.former = append(d.former, string(id.TrustDomain))
		}
	}
	if len(d.former) == known {
		return nil
	}
	return d.leaders.Write(formerFile, []byte(strings.Join(d.former, "\n")))
}

// lost returns why the values must not found their federation again, or nil.
func (d *declared) lost() *pending {
	for _, member := range d.former {
		if cluster, federation, _ := strings.Cut(member, "."); federation == d.Name {
			err := fmt.Errorf("cluster %s of federation %s has lost its state, and a new federation of that name would have another root CA",
				cluster, federation)
			return &pending{"the federation values are ignored", hint.Wrapf(err,
				"restore the state Secrets; or set federation.joinTokenSecret to a Secret with the output of "+
					"'isthmus cluster token create %s --rejoin', after 'isthmus trust authority restore' on another member if this one was "+
					"the authority; or, to start again, run: isthmus cluster init %s --federation %s", cluster, d.Cluster, d.Name)}
		}
	}
	return nil
}

// wouldFoundAgain returns an error if the values would split an existing federation when they are applied to a new
// Kubernetes cluster. Nothing there tells such an installation from the first one, so only the values can prevent it.
func (d *declared) wouldFoundAgain(trust *mesh.Trust) error {
	if d.JoinTokenSecret != "" || len(trust.Members) < 2 {
		return nil
	}
	return hint.Wrap(fmt.Errorf("in a rebuilt Kubernetes cluster, the federation values would create a second federation %s", d.Name),
		"set the Helm value federation.joinTokenSecret to a Secret name, such as isthmus-join; the Secret is needed only to rejoin")
}
