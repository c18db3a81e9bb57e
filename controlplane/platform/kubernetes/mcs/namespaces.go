package mcs

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	mcsv1 "sigs.k8s.io/mcs-api/pkg/apis/v1beta1"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/platform"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/reconcile"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
	"isthmus.dev/isthmus/mesh/settings"
	"isthmus.dev/isthmus/rule"
)

// annotationWritten has the [ownSettings] of a ServiceExport as the controller wrote it.
const annotationWritten = "isthmus.dev/written"

// namespaceExports writes a ServiceExport for each Service of the namespaces that set [settings.Export].
type namespaceExports struct {
	queue      *reconcile.Queue
	exports    *resource[mcsv1.ServiceExport, *mcsv1.ServiceExport]
	namespaces *resource[metav1.PartialObjectMetadata, *metav1.PartialObjectMetadata]
	services   *resource[corev1.Service, *corev1.Service]
	// used is closed at the first such namespace. Until then, no Service is cached.
	used  chan struct{}
	state platform.State
}

func (c *Controller) newNamespaceExports() *namespaceExports {
	n := &namespaceExports{queue: c.queue, exports: c.exports, state: c.State, used: make(chan struct{})}
	use := sync.OnceFunc(func() { close(n.used) })
	n.services = newResource[corev1.Service](c.Client, corev1.SchemeGroupVersion, config.KindService, "!"+mesh.LabelImport, n.changed)
	changed := func(namespace metav1.Object) {
		if !exportSetting(namespace, false) { // an update also reports the previous version
			return
		}
		use()
		for _, name := range slices.Concat(n.services.names(), n.exports.names()) {
			if name.Namespace == namespace.GetName() {
				n.changed(&metav1.ObjectMeta{Namespace: name.Namespace, Name: name.Name})
			}
		}
	}
	n.namespaces = newResource[metav1.PartialObjectMetadata](c.Client, corev1.SchemeGroupVersion, config.KindNamespace, "", changed)
	return n
}

// watchServices fills the cache of Services once that is needed. It returns when ctx ends.
func (n *namespaceExports) watchServices(ctx context.Context) {
	select {
	case <-n.used:
		n.services.informer.RunWithContext(ctx)
	case <-ctx.Done():
	}
}

// changed queues the export of a Service's or a ServiceExport's name.
func (n *namespaceExports) changed(o metav1.Object) {
	n.queue.AddAfter(reconcile.Key{Kind: mcsv1.ServiceExportKindName, Namespace: o.GetNamespace(), Name: o.GetName()}, settle)
}

// exportSetting reads [settings.Export]. A bad value counts as false.
func exportSetting(o metav1.Object, byDefault bool) bool {
	text, set := o.GetAnnotations()[settings.Export.Key]
	value, err := settings.Export.Parse(text)
	return !set && byDefault || err == nil && value.Bool
}

// sync creates, updates or deletes the export of one name, unless that is a user's.
func (n *namespaceExports) sync(ctx context.Context, name mesh.ServiceName) error {
	existing, namespace := n.exports.get(name), n.namespaces.get(mesh.ServiceName{Name: name.Namespace})
	if existing != nil && !isWritten(existing) || namespace == nil || namespace.DeletionTimestamp != nil {
		return nil
	}
	wanted := exportSetting(namespace, false) && name.Namespace != mesh.SystemNamespace && !name.IsKubernetesOwn()
	if wanted && !n.services.informer.HasSynced() {
		return reconcile.ErrPending
	}
	var err error
	if service := n.services.get(name); wanted && service != nil && exportable(service) && (existing != nil || !n.isPrivate(service)) {
		err = n.write(ctx, namespace, service)
	} else if existing != nil {
		// The version guards against a user's edit that the cache does not have yet.
		unchanged := &metav1.Preconditions{UID: &existing.UID, ResourceVersion: &existing.ResourceVersion}
		err = n.exports.api().Namespace(name.Namespace).Delete(ctx, name.Name, metav1.DeleteOptions{Preconditions: unchanged})
	}
	if transient(err) || errors.Is(err, errForeign) {
		return reconcile.ErrPending
	}
	return err
}

func exportable(s *corev1.Service) bool {
	tcp := func(p corev1.ServicePort) bool { return p.Protocol == corev1.ProtocolTCP || p.Protocol == "" }
	return exportSetting(s, true) && s.Spec.Type != corev1.ServiceTypeExternalName && slices.ContainsFunc(s.Spec.Ports, tcp)
}

// isPrivate reports whether a Service limits its clients in a way that does not hold for those of other clusters, and has not
// asked for an export itself.
func (n *namespaceExports) isPrivate(s *corev1.Service) bool {
	own := strings.Fields(strings.ReplaceAll(s.Annotations["networking.istio.io/exportTo"], ",", " "))
	hidden := n.state.Snapshot().Mesh.Defaults().Audience(s.Namespace, &mesh.Service{ExportTo: own}) != nil
	return (hidden || value(s.Spec.InternalTrafficPolicy) == corev1.ServiceInternalTrafficPolicyLocal) && !exportSetting(s, false)
}

// meshChanged queues every Service if the default of exportTo differs.
func (n *namespaceExports) meshChanged(old, now *rule.Mesh) {
	if !slices.Equal(old.Defaults().Services, now.Defaults().Services) {
		for _, name := range n.services.names() {
			n.changed(&metav1.ObjectMeta{Namespace: name.Namespace, Name: name.Name})
		}
	}
}

// checks names the written exports of private Services. They stay, because other clusters may depend on them.
func (n *namespaceExports) checks() []health.Check {
	var names []string
	for _, name := range n.exports.names() {
		if e, s := n.exports.get(name), n.services.get(name); e != nil && s != nil && isWritten(e) && n.isPrivate(s) {
			names = append(names, name.String())
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return []health.Check{{
		ID: "private-exports", Status: health.Warn,
		Message: "Services that are private by exportTo or internalTrafficPolicy are exported with their namespace: " + hint.Several(names, 5),
		Hint:    "annotate each Service with " + settings.Export.Key + "=false to withdraw it, or with =true to keep it",
	}}
}

func (n *namespaceExports) write(ctx context.Context, namespace, service metav1.Object) error {
	if err := errors.Join(lostRestriction(config.KindNamespace, namespace), lostRestriction(config.KindService, service)); err != nil {
		return err
	}
	name := mesh.ServiceName{Namespace: namespace.GetName(), Name: service.GetName()}
	_, err := n.exports.ensure(ctx, name, isWritten, func(e *mcsv1.ServiceExport) {
		for _, key := range []string{settings.ExportTo.Key, settings.RequireSidecar.Key} {
			delete(e.Annotations, key)
			if value, set := namespace.GetAnnotations()[key]; set {
				metav1.SetMetaDataAnnotation(&e.ObjectMeta, key, value)
			}
		}
		metav1.SetMetaDataAnnotation(&e.ObjectMeta, annotationWritten, ownSettings(e))
	})
	return err
}

// lostRestriction returns an error for a misspelt or misplaced key, without which an export would be wider than its user meant.
func lostRestriction(kind string, o metav1.Object) error {
	for i, keys := range []map[string]string{o.GetAnnotations(), o.GetLabels()} {
		for _, key := range slices.Sorted(maps.Keys(keys)) {
			m := settings.Check(kind, key, i == 1)
			if m != nil && settings.HasOurPrefix(key) &&
				(m.Meant == settings.ExportTo || m.Meant == settings.RequireSidecar || m.Meant == settings.Export && kind == config.KindService) {
				return fmt.Errorf("no export is written, because %s of %s %s %s; %s", key, kind, o.GetName(), m.Problem, m.Fix)
			}
		}
	}
	return nil
}

// ownSettings encodes an export's annotations in our domain. A drain or a waiver does not detach an export from its namespace.
func ownSettings(e *mcsv1.ServiceExport) string {
	values, ignored := url.Values{}, []string{annotationWritten, settings.Drain.Key, settings.WaivePolicyGap.Key}
	for key, value := range e.Annotations {
		if domain, name, _ := strings.Cut(key, "/"); domain == "isthmus.dev" && !slices.Contains(ignored, key) {
			values.Set(name, value)
		}
	}
	return values.Encode()
}

// isWritten reports whether the controller wrote an export, and no user has edited or applied it since.
func isWritten(e *mcsv1.ServiceExport) bool {
	written, marked := e.Annotations[annotationWritten]
	return marked && written == ownSettings(e) && !isApplied(e) && len(e.Spec.ExportedLabels)+len(e.Spec.ExportedAnnotations) == 0
}

// isApplied reports whether a tool has an object among its manifests. A patch or an update, by which a policy engine adds a
// label, claims nothing. The API server does not record a server-side apply that sets no field.
func isApplied(o metav1.Object) bool {
	serverSide := func(m metav1.ManagedFieldsEntry) bool {
		return m.Operation == metav1.ManagedFieldsOperationApply && m.Subresource == ""
	}
	marks := o.GetAnnotations()
	return marks[corev1.LastAppliedConfigAnnotation] != "" || marks["meta.helm.sh/release-name"] != "" ||
		slices.ContainsFunc(o.GetManagedFields(), serverSide)
}
