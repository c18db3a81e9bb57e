package invite

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/federation/audit"
	"isthmus.dev/isthmus/federation/document"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/tunnels"
)

const secretPrefix = "isthmus-join-"

// source is the user of the audit log's entries. Its credential tells these tokens from those of the CLI.
func source() audit.User {
	return audit.User{Name: "configmap:" + mesh.SystemNamespace + "/" + configMap, Verified: true, Credential: "federation.invite"}
}

// secretLabels mark the Secrets of one cluster, so that no other cluster deletes a copy. No GitOps tool prunes by them.
func secretLabels(self mesh.ClusterName) map[string]string {
	return map[string]string{componentLabel: component, "app.kubernetes.io/created-by": string(self)}
}

// invitation is a row that should have a token.
type invitation struct {
	*row
	secret *unstructured.Unstructured // nil if there is none
	token  string                     // open, and granting what the row does; empty if there is none
}

func tokenIn(secret *unstructured.Unstructured) string {
	if secret == nil {
		return ""
	}
	encoded, _, _ := unstructured.NestedString(secret.Object, "data", "token")
	token, _ := base64.StdEncoding.DecodeString(encoded) // a damaged token is replaced
	return string(token)
}

// idOf returns the ID of a token, or "" if it is damaged.
func idOf(text string) string {
	token, _ := join.Decode(text)
	return hex.EncodeToString(token.GetId())
}

// joining reports whether the Secret's token has just been used.
func (c *Controller) joining(in *invitation) bool {
	return time.Since(c.redeemed[idOf(tokenIn(in.secret))]) < joinTime
}

// grants reports whether a token admits a cluster as the row specifies.
func (r *row) grants(d *document.Sealed, t join.Info) bool {
	gone := func(via mesh.Tunnel) bool { _, member := d.Member(via.Hub); return !member }
	return sameSet(t.Namespaces, r.Namespaces) && t.Region == r.Region &&
		sameSet(tunnels.Hubs(t.Via), r.Hubs) && !slices.ContainsFunc(t.Via, gone)
}

// revokeOthers finds the token of each invitation. Its predecessors stay valid, because copies of the Secret lag behind. All other
// declared tokens are revoked, including one that a lost leader created and never wrote.
func (c *Controller) revokeOthers(d *document.Sealed, wanted map[mesh.ClusterName]*invitation) (failed error) {
	open, redeemed := map[string]join.Info{}, map[string]time.Time{}
	for _, t := range c.Membership.Tokens().List() {
		if t.State == "open" && t.Creator == source().Credential {
			open[t.ID] = t
		} else if t.State == "used" {
			redeemed[t.ID] = cmp.Or(c.redeemed[t.ID], time.Now())
		}
	}
	c.redeemed = redeemed
	newest := map[mesh.ClusterName]time.Time{}
	for name, in := range wanted {
		for _, text := range []string{tokenIn(in.secret), c.unwritten[name]} {
			if t := open[idOf(text)]; t.Cluster == name && in.grants(d, t) {
				in.token, newest[name] = text, t.Expires
			}
		}
	}
	for id, t := range open {
		if in := wanted[t.Cluster]; in == nil || !in.grants(d, t) || t.Expires.After(newest[t.Cluster]) {
			if _, err := c.Membership.Tokens().RevokeAs(source(), id); err != nil {
				failed = fmt.Errorf("revoke the token of cluster %s: %w", t.Cluster, err)
			}
		}
	}
	return failed
}

// fresh reports whether a token has half of its lifetime left, and the federation's present root CAs and authority addresses.
func fresh(text string, d *document.Sealed, now time.Time) bool {
	token, err := join.Decode(text)
	if err != nil {
		return false
	}
	var pins [][]byte
	for _, root := range d.Roots {
		if root.State != documentpb.Root_TAINTED {
			pins = append(pins, root.ID[:])
		}
	}
	sameAddress := func(text string, g mesh.Gateway) bool { return text == g.String() }
	return time.Unix(token.GetExpiresUnix(), 0).Sub(now) > join.MaxLife/2 &&
		slices.EqualFunc(token.GetRootPins(), pins, bytes.Equal) && slices.EqualFunc(token.GetGateways(), d.Authority().Gateways, sameAddress)
}

// offer gives the invitation's Secret a fresh token. unreachable has the errors of the hubs that this pass has waited for in vain.
func (c *Controller) offer(ctx context.Context, d *document.Sealed, in *invitation, unreachable map[string]error) error {
	if !fresh(in.token, d, time.Now()) {
		hubs := fmt.Sprint(in.Hubs)
		token, err := "", unreachable[hubs]
		if err == nil {
			grant := join.Grant{Cluster: in.Name, Namespaces: in.Namespaces, Region: in.Region, Life: join.MaxLife, By: source()}
			token, _, err = c.CreateToken(ctx, grant, in.Hubs)
		}
		if hint.CodeOf(err) == "hub_unreachable" {
			unreachable[hubs] = err
		}
		if err != nil && in.token == "" && in.secret != nil {
			return errors.Join(err, c.deleteSecret(ctx, in.secret))
		} else if err != nil {
			return err
		}
		in.token, c.unwritten[in.Name] = token, token
	}
	if in.token != tokenIn(in.secret) {
		if err := c.writeSecret(ctx, d.Authority().Name, in); err != nil {
			return err
		}
	}
	delete(c.unwritten, in.Name)
	return nil
}

// writeSecret retains the labels and annotations that a user's tool has added.
func (c *Controller) writeSecret(ctx context.Context, self mesh.ClusterName, in *invitation) (err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	name, data := secretPrefix+string(in.Name), map[string]any{"token": base64.StdEncoding.EncodeToString([]byte(in.token))}
	if in.secret != nil {
		in.secret.Object["data"] = data
		_, err = c.api("secrets").Update(ctx, in.secret, metav1.UpdateOptions{})
	} else {
		secret := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "v1", "kind": "Secret", "type": "Opaque", "data": data}}
		secret.SetName(name)
		secret.SetLabels(secretLabels(self))
		_, err = c.api("secrets").Create(ctx, secret, metav1.CreateOptions{})
	}
	if apierrors.IsAlreadyExists(err) {
		return hint.Wrapf(fmt.Errorf("the Secret %s exists, and this cluster did not create it", name), "delete the Secret %s", name)
	} else if err != nil {
		return fmt.Errorf("write Secret %s: %w", name, err)
	}
	return nil
}

func (c *Controller) deleteSecret(ctx context.Context, secret *unstructured.Unstructured) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := c.api("secrets").Delete(ctx, secret.GetName(), *metav1.NewRVDeletionPrecondition(secret.GetResourceVersion()))
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("delete Secret %s: %w", secret.GetName(), err)
	}
	return nil
}
