package kube

import (
	"context"
	"slices"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// LabelPodSecurity is the label by which a namespace has rules for its pods (https://kubernetes.io/docs/concepts/security/pod-security-admission/).
const LabelPodSecurity = "pod-security.kubernetes.io/enforce"

// privileged is the level of that label that allows everything.
const privileged = "privileged"

// Level is what the pods of a namespace are held to: baseline or restricted. Empty: anything is allowed, or the namespace does not say.
func (c *Client) Level(ctx context.Context, namespace string) (string, error) {
	var n corev1.Namespace
	if err := c.server.Core().Get().Resource("namespaces").Name(namespace).Do(ctx).Into(&n); err != nil {
		return "", c.server.Explain(err, "get namespace "+namespace)
	}
	return levelOf(n.Labels), nil
}

func levelOf(namespace map[string]string) string {
	if level := namespace[LabelPodSecurity]; level != privileged {
		return level
	}
	return ""
}

// Selected are the living pods that the webhook would be asked about if they were made now, of the namespaces that among has.
func (c *Client) Selected(ctx context.Context, among map[string]bool) ([]corev1.Pod, error) {
	selectors, err := c.Selectors(ctx)
	if err != nil || len(selectors) == 0 || len(among) == 0 {
		return nil, err
	}
	var namespaces corev1.NamespaceList
	if err := c.server.Core().Get().Resource("namespaces").Do(ctx).Into(&namespaces); err != nil {
		return nil, c.server.Explain(err, "list namespaces")
	}
	var out []corev1.Pod
	for _, n := range namespaces.Items {
		asked := selectors.In(n.Labels)
		if !among[n.Name] || len(asked) == 0 {
			continue
		}
		var pods corev1.PodList
		if err := c.server.Core().Get().Namespace(n.Name).Resource("pods").Do(ctx).Into(&pods); err != nil {
			return nil, c.server.Explain(err, "list the pods in "+n.Name)
		}
		for _, p := range pods.Items {
			if p.DeletionTimestamp == nil && workloadOf(&p, "", ipstack.IPv4) != nil && slices.ContainsFunc(asked, func(s Selector) bool { return s.Object.Matches(labels.Set(p.Labels)) }) {
				out = append(out, p)
			}
		}
	}
	return out, nil
}

// Selector says whom a webhook is asked about.
type Selector struct{ Namespace, Object labels.Selector }

// Selectors has one Selector for each webhook of a configuration.
type Selectors []Selector

// In are those that are about a namespace.
func (s Selectors) In(namespace map[string]string) Selectors {
	var out Selectors
	for _, one := range s {
		if one.Namespace.Matches(labels.Set(namespace)) {
			out = append(out, one)
		}
	}
	return out
}

// Selectors are those of the webhook that puts sidecars into pods; none where there is no such.
func (c *Client) Selectors(ctx context.Context) (Selectors, error) {
	var config admissionregistrationv1.MutatingWebhookConfiguration
	err := c.server.API(admissionregistrationv1.SchemeGroupVersion).Get().Resource("mutatingwebhookconfigurations").Name(WebhookName).Do(ctx).Into(&config)
	if apierrors.IsNotFound(err) {
		return nil, nil
	} else if err != nil {
		return nil, c.server.Explain(err, "get the injection webhook of "+mesh.SystemNamespace)
	}
	return SelectorsOf(&config)
}

// SelectorsOf returns the selectors of a webhook configuration.
func SelectorsOf(config *admissionregistrationv1.MutatingWebhookConfiguration) (Selectors, error) {
	var out Selectors
	for _, hook := range config.Webhooks {
		namespace, err := metav1.LabelSelectorAsSelector(hook.NamespaceSelector)
		if err != nil {
			return nil, err
		}
		object, err := metav1.LabelSelectorAsSelector(hook.ObjectSelector)
		if err != nil {
			return nil, err
		}
		out = append(out, Selector{namespace, object})
	}
	return out, nil
}
