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
	"isthmus.dev/isthmus/mesh/health"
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
	known := strings.Fields(string(stored))
	d.former, err = appendFormer(ctx, api, known)
	if err != nil || len(d.former) == len(known) {
		return err
	}
	return d.leaders.Write(formerFile, []byte(strings.Join(d.former, "\n")))
}

// appendFormer adds the memberships that the root CA ConfigMaps name.
func appendFormer(ctx context.Context, api dynamic.Interface, former []string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, declaredTimeout)
	defer cancel()
	byName := metav1.ListOptions{FieldSelector: "metadata.name=" + mesh.RootMap}
	maps, err := api.Resource(corev1.SchemeGroupVersion.WithResource("configmaps")).List(ctx, byName)
	if err != nil {
		return nil, fmt.Errorf("list the ConfigMaps %s, to find an earlier membership: %w", mesh.RootMap, err)
	}
	for _, item := range maps.Items {
		text, _, _ := unstructured.NestedString(item.Object, "data", mesh.ControlPlaneKey)
		id, err := mesh.ParseSPIFFEID(text)
		if err == nil && len(former) < maxFormer && !slices.Contains(former, string(id.TrustDomain)) {
			former = append(former, string(id.TrustDomain))
		}
	}
	return former, nil
}

// recovery is the fix for a cluster that has lost its state. Nothing that is left shows whether it was the authority.
func recovery(cluster string) string {
	return "restore the state Secrets, or rejoin with a token from 'isthmus cluster token create " + cluster + " --rejoin'; " +
		"if this cluster was the authority, a rejoin first needs 'isthmus trust authority restore' on another member " +
		"(docs/operations/recover.md)"
}

// checkMembership is [declared.checks], but leads a cluster that has lost its state back into its federation.
func (d *declared) checkMembership(ctx context.Context, api dynamic.Interface) []health.Check {
	checks := d.checks(ctx)
	if d.control.Trust() != nil || hasLeft(d.leaders) {
		return checks
	}
	if _, err := d.leaders.Read(memberFile); err == nil {
		return checks
	}
	former, err := appendFormer(ctx, api, slices.Clone(d.former))
	if err != nil || len(former) == 0 {
		return checks
	}
	cluster, federation, _ := strings.Cut(former[0], ".")
	if len(checks) == 0 {
		checks = []health.Check{{ID: "federation", Status: health.Warn, Message: "this cluster is waiting to join a federation"}}
	}
	checks[0].Message += fmt.Sprintf("; the ConfigMaps %s show that it was %s of federation %s", mesh.RootMap, cluster, federation)
	if !strings.Contains(checks[0].Message, waitsForGateway) { // a rejoin needs that too
		checks[0].Hint = recovery(cluster)
	}
	return checks
}

// lost returns why the values must not found their federation again, or nil.
func (d *declared) lost() *pending {
	for _, member := range d.former {
		if cluster, federation, _ := strings.Cut(member, "."); federation == d.Name {
			err := fmt.Errorf("cluster %s of federation %s has lost its state, and a new federation of that name would have another root CA",
				cluster, federation)
			return &pending{"the federation values are ignored", hint.Wrap(err, recovery(cluster))}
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
