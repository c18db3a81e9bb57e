package kube

import (
	"bytes"
	"context"
	"crypto/x509"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// validationName is the name of the chart's ValidatingWebhookConfiguration.
const validationName = "isthmus-validate"

// trustValidation adds a certificate to the CA bundles of the validating webhook. It is no error if an administrator has deleted the
// webhook, or if an earlier chart installed neither it nor the permission: injection needs its certificate renewed all the same.
func (c *Client) trustValidation(ctx context.Context, certificate *x509.Certificate) error {
	const resource, doing = "validatingwebhookconfigurations", "update the CA bundle of ValidatingWebhookConfiguration " + validationName
	api := c.server.API(admissionregistrationv1.SchemeGroupVersion)
	var config admissionregistrationv1.ValidatingWebhookConfiguration
	if err := api.Get().Resource(resource).Name(validationName).Do(ctx).Into(&config); apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		return nil
	} else if err != nil {
		return c.server.Explain(err, doing)
	}
	same := true
	for i := range config.Webhooks {
		bundle := &config.Webhooks[i].ClientConfig.CABundle
		after := trusting(*bundle, certificate)
		same, *bundle = same && bytes.Equal(*bundle, after), after
	}
	if same {
		return nil
	}
	options := &metav1.UpdateOptions{FieldManager: FieldManager}
	if err := api.Put().Resource(resource).Name(validationName).VersionedParams(options, metav1.ParameterCodec).Body(&config).Do(ctx).Error(); err != nil {
		return c.server.Explain(err, doing)
	}
	return nil
}
