package kube

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"maps"
	"net/netip"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/mesh"
)

// WebhookName is the name of the MutatingWebhookConfiguration, which the chart makes.
const WebhookName = "isthmus-inject"

// PutRoot says in a namespace by whom new sidecars know the control plane; without trust, that there is none to know: the cluster is in no
// federation. Nothing is written that is there already, or into a namespace that is going.
func (c *Client) PutRoot(ctx context.Context, namespace string, trust *mesh.Trust) error {
	ctx, cancel := context.WithTimeout(ctx, stateTimeout)
	defer cancel()
	err := c.putRoot(ctx, namespace, trust)
	if err != nil && !apierrors.IsNotFound(err) && !apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause) {
		return c.server.Explain(err, "write ConfigMap "+namespace+"/"+mesh.RootMap)
	}
	return nil
}

func (c *Client) putRoot(ctx context.Context, namespace string, trust *mesh.Trust) error {
	if trust == nil {
		return c.server.Core().Delete().Namespace(namespace).Resource("configmaps").Name(mesh.RootMap).Do(ctx).Error()
	}
	id := mesh.SPIFFEID{TrustDomain: mesh.TrustDomainOf(trust.Self, trust.Federation), Path: mesh.PathControlPlane}
	data := map[string]string{mesh.AnchorsKey: string(trust.AnchorPEM), mesh.ControlPlaneKey: id.String()}
	var there corev1.ConfigMap
	if c.server.Core().Get().Namespace(namespace).Resource("configmaps").Name(mesh.RootMap).Do(ctx).Into(&there) == nil && maps.Equal(there.Data, data) {
		return nil
	}
	return put(ctx, c.server.Core(), "configmaps", namespace, mesh.RootMap, map[string]any{
		"apiVersion": "v1", "kind": "ConfigMap", "data": data,
		"metadata": map[string]any{"name": mesh.RootMap, "namespace": namespace, "labels": map[string]string{"app.kubernetes.io/managed-by": FieldManager}},
	})
}

// Alone tells whether the cluster is in no federation. Where that cannot be asked it is taken to be in one.
func (c *Client) Alone(ctx context.Context) bool {
	err := c.server.Core().Get().Namespace(mesh.SystemNamespace).Resource("configmaps").Name(mesh.RootMap).Do(ctx).Error()
	return apierrors.IsNotFound(err)
}

// maxTrusted bounds how many certificates of the webhook the API server trusts.
const maxTrusted = 4

// trusting is a bundle of certificates, PEM, that has one more, which comes first. The others stay: a replica may still show one whose
// Secret somebody has deleted.
func trusting(bundle []byte, certificate *x509.Certificate) []byte {
	out := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Raw})
	if bytes.Contains(bundle, out) {
		return bundle
	}
	for range maxTrusted - 1 {
		var block *pem.Block
		if block, bundle = pem.Decode(bundle); block == nil {
			break
		}
		out = append(out, pem.EncodeToMemory(block)...)
	}
	return out
}

// TrustWebhook has the API server trust the webhook's certificate, beside those that it trusts already, for injection and for validation.
func (c *Client) TrustWebhook(ctx context.Context, certificate *x509.Certificate) error {
	return errors.Join(c.trustInjection(ctx, certificate), c.trustValidation(ctx, certificate))
}

func (c *Client) trustInjection(ctx context.Context, certificate *x509.Certificate) error {
	api := c.server.API(admissionregistrationv1.SchemeGroupVersion)
	doing := "update the CA bundle of the injection webhook in " + mesh.SystemNamespace
	var config admissionregistrationv1.MutatingWebhookConfiguration
	if err := api.Get().Resource("mutatingwebhookconfigurations").Name(WebhookName).Do(ctx).Into(&config); err != nil {
		return c.server.Explain(err, doing)
	}
	same := true
	for i := range config.Webhooks {
		before := config.Webhooks[i].ClientConfig.CABundle
		after := trusting(before, certificate)
		same = same && bytes.Equal(before, after)
		config.Webhooks[i].ClientConfig.CABundle = after
	}
	if same {
		return nil
	}
	if err := api.Put().Resource("mutatingwebhookconfigurations").Name(WebhookName).VersionedParams(&metav1.UpdateOptions{FieldManager: FieldManager}, metav1.ParameterCodec).Body(&config).Do(ctx).Error(); err != nil {
		return c.server.Explain(err, doing)
	}
	return nil
}

// PrimaryAddress returns [installation.PrimaryAddress] of the cluster.
func (c *Client) PrimaryAddress(ctx context.Context) netip.Addr {
	services := c.server.Dynamic.Resource(corev1.SchemeGroupVersion.WithResource("services"))
	return installation.PrimaryAddress(ctx, func(ctx context.Context, _, _, namespace, name string) (map[string]any, error) {
		service, err := services.Namespace(namespace).Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return nil, err
		}
		return service.Object, nil
	})
}
