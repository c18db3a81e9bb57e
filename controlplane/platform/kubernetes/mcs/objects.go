package mcs

import (
	"fmt"
	"maps"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/validate/content"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	mcsv1 "sigs.k8s.io/mcs-api/pkg/apis/v1beta1"

	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// editImport sets everything of a ServiceImport but its IPs and its status.
func editImport(o *mcsv1.ServiceImport, i *mesh.Import, stack ipstack.Stack) {
	t := &i.Resolution.Traits
	o.Labels, o.Annotations = usable(t.Labels, true), usable(t.Annotations, false)
	o.Labels[mesh.LabelImport] = o.Name
	o.Spec = mcsv1.ServiceImportSpec{
		Type: mcsv1.ClusterSetIP, IPs: o.Spec.IPs, IPFamilies: primaryFamily(stack),
		InternalTrafficPolicy: trafficPolicy(t), TrafficDistribution: optional(t.Distribution), Ports: []mcsv1.ServicePort{},
	}
	o.Spec.SessionAffinity, o.Spec.SessionAffinityConfig = affinity(t)
	if t.Headless {
		o.Spec.Type, o.Spec.IPs = mcsv1.Headless, nil
	}
	for _, p := range t.Ports {
		o.Spec.Ports = append(o.Spec.Ports, mcsv1.ServicePort{Name: p.Name, Port: int32(p.Number), Protocol: corev1.Protocol(p.Transport), AppProtocol: optional(p.AppProtocol)})
	}
}

// primaryFamily returns the ipFamilies of an import. They do not depend on its exporters, because the families meet at the gateway.
func primaryFamily(stack ipstack.Stack) []corev1.IPFamily {
	if stack == ipstack.IPv6 {
		return []corev1.IPFamily{corev1.IPv6Protocol}
	}
	return []corev1.IPFamily{corev1.IPv4Protocol}
}

func editImportStatus(o *mcsv1.ServiceImport, i *mesh.Import, ready metav1.Condition) {
	o.Status.Clusters, o.Status.EndpointSliceObjects = nil, mcsv1.EndpointSliceObjectsPresent
	for _, e := range i.Exporters {
		o.Status.Clusters = append(o.Status.Clusters, mcsv1.ClusterStatus{Cluster: string(e.Cluster)})
	}
	ready.ObservedGeneration = o.Generation
	meta.SetStatusCondition(&o.Status.Conditions, ready)
}

// usable copies the exported labels or annotations that the API server accepts, other than the project's own. Another cluster
// chose them, and must not be able to block the import.
func usable(exported map[string]string, labels bool) map[string]string {
	out := map[string]string{}
	for key, value := range exported {
		valid := len(content.IsLabelKey(strings.ToLower(key))) == 0
		if labels {
			valid = len(content.IsLabelKey(key))+len(content.IsLabelValue(value)) == 0
		}
		if valid && !strings.HasPrefix(key, "isthmus.dev/") {
			out[key] = value
		}
	}
	return out
}

// editService sets the derived Service. It gets no exported metadata, which could configure load balancers or DNS.
func editService(s *corev1.Service, owner *mcsv1.ServiceImport, i *mesh.Import, stack ipstack.Stack) {
	t := &i.Resolution.Traits
	adopt(s, i.Service.Name, owner, nil)
	delete(s.Annotations, heldSince)
	delete(s.Annotations, heldFor)
	s.Spec.Type, s.Spec.Selector, s.Spec.ExternalIPs, s.Spec.ExternalName = corev1.ServiceTypeClusterIP, nil, nil, ""
	s.Spec.InternalTrafficPolicy, s.Spec.Ports = trafficPolicy(t), nil
	s.Spec.SessionAffinity, s.Spec.SessionAffinityConfig = affinity(t)
	if len(s.Spec.IPFamilies) == 0 {
		s.Spec.IPFamilies = primaryFamily(stack)
	}
	for _, p := range t.Ports {
		s.Spec.Ports = append(s.Spec.Ports, corev1.ServicePort{
			Name: portName(t, p), Port: int32(p.Number), TargetPort: intstr.FromInt32(int32(p.Number)), Protocol: corev1.Protocol(p.Transport),
		})
	}
}

// portName returns a port's name in the derived Service, where it needs one if another cluster has added ports.
func portName(t *mesh.Traits, p mesh.DeclaredPort) string {
	if p.Name == "" && len(t.Ports) > 1 {
		return fmt.Sprint("isthmus-unnamed-", p.Number)
	}
	return p.Name
}

// adopt makes an object a dependent of a ServiceImport, which is nil while it does not exist. Labels that others have added stay.
func adopt(o metav1.Object, name string, owner *mcsv1.ServiceImport, more map[string]string) {
	labels := map[string]string{}
	maps.Copy(labels, o.GetLabels())
	maps.Copy(labels, more)
	labels[mesh.LabelImport], labels[mcsv1.LabelServiceName] = name, name
	o.SetLabels(labels)
	if owner == nil {
		o.SetOwnerReferences(nil)
		return
	}
	o.SetOwnerReferences([]metav1.OwnerReference{{
		APIVersion: owner.APIVersion, Kind: mcsv1.ServiceImportKindName, Name: owner.Name, UID: owner.UID, Controller: new(true),
	}})
}

func affinity(t *mesh.Traits) (corev1.ServiceAffinity, *corev1.SessionAffinityConfig) {
	if t.AffinitySeconds == 0 {
		return corev1.ServiceAffinityNone, nil
	}
	return corev1.ServiceAffinityClientIP, &corev1.SessionAffinityConfig{ClientIP: &corev1.ClientIPConfig{TimeoutSeconds: new(int32(t.AffinitySeconds))}}
}

func trafficPolicy(t *mesh.Traits) *corev1.ServiceInternalTrafficPolicy {
	if t.NodeLocal {
		return new(corev1.ServiceInternalTrafficPolicyLocal)
	}
	return new(corev1.ServiceInternalTrafficPolicyCluster)
}

func optional(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
