package gatewayapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/platform/kubernetes/reconcile"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
	"isthmus.dev/isthmus/rule"
)

const (
	// provisioningFailed is the provisioner's condition on a Gateway. It exists only while it is true.
	provisioningFailed = "isthmus.dev/ProvisioningFailed"
	// reasonRetrying is its reason for a write that failed without being rejected.
	reasonRetrying = "Retrying"
	// applyTimeout limits the writes of a Gateway's objects, and leaves reportTimeout to write that condition.
	applyTimeout, reportTimeout = 15 * time.Second, 5 * time.Second
	// injectorPods selects the pods that serve the injection webhook.
	injectorPods = "app.kubernetes.io/name=isthmus,app.kubernetes.io/component in (controlplane,webhook)"
)

// ProvisionerConfig configures a Provisioner.
type ProvisionerConfig struct {
	// Replicas is the size of a new Deployment.
	Replicas int
	// Namespaces are those in which it writes; empty means all.
	Namespaces []string
	// ShareSecrets lets the control plane read the Secrets of listeners. A provisioner inside the control plane need not.
	ShareSecrets bool
	Balancer     Balancer
	// AdoptIstioClass takes over the GatewayClass istio once no istiod runs.
	AdoptIstioClass bool
}

// Provisioner creates the GatewayClass and the objects of each Gateway. It decides from the specs of Gateways, ListenerSets,
// classes and grants, and from namespaces. The control plane may write none of them, so a compromised one cannot direct it.
type Provisioner struct {
	*caches
	config ProvisionerConfig
	queue  *reconcile.Queue
	// applied has the last application by the key of a provisioned object.
	applied sync.Map
	// plans has a knownPlan by the key of a Gateway. changes counts the events of the other objects that plans depend on.
	plans   sync.Map
	changes atomic.Uint64
}

// NewProvisioner returns a provisioner. It starts nothing.
func NewProvisioner(client dynamic.Interface, c ProvisionerConfig, log *slog.Logger) *Provisioner {
	out := &Provisioner{caches: newCaches(client, log), config: c}
	out.changed = out.queueChange
	return out
}

// Run provisions until ctx ends.
func (c *Provisioner) Run(ctx context.Context) error {
	c.queue = reconcile.New(reconcile.Config{Name: "provisioner", Sync: c.sync, Timeout: applyTimeout + reportTimeout, Log: c.log})
	c.queue.Run(ctx, func() {
		c.follow(ctx, apiSources(config.KindReferenceGrant, config.KindListenerSet), c.sources(), func() {
			if c.synced() && c.recheck.Swap(false) {
				c.queue.Recheck(reconcile.Key{Kind: classKind, Name: mesh.DefaultGatewayClass})
				c.queue.Recheck(reconcile.Key{Kind: classKind, Name: istioClass})
				for _, kind := range []string{"RoleBinding", "Role", config.KindAPIGateway} {
					for _, u := range c.list(kind) {
						c.queue.Recheck(keyOf(kind, u))
					}
				}
			}
		})
	})
	return nil
}

// sources returns what the provisioner watches outside the Gateway API.
func (c *Provisioner) sources() []source {
	out := []source{sourceOf(scope{"Pod", mesh.SystemNamespace}, corev1.SchemeGroupVersion.WithResource("pods"), injectorPods)}
	out = append(out, sourceOf(scope{kind: config.KindNamespace}, corev1.SchemeGroupVersion.WithResource("namespaces"), ""))
	if c.config.AdoptIstioClass {
		out = append(out, istiodSources()...)
	}
	kinds, namespaces := provisioned, c.config.Namespaces
	if c.config.ShareSecrets {
		kinds = slices.Concat(provisioned, secretAccess)
	}
	if len(namespaces) == 0 {
		namespaces = []string{metav1.NamespaceAll}
	}
	for _, namespace := range namespaces {
		for _, p := range kinds {
			out = append(out, sourceOf(scope{p.kind, namespace}, p.resource, managedSelector))
		}
	}
	return out
}

func (c *Provisioner) manages(namespace string) bool {
	return len(c.config.Namespaces) == 0 || slices.Contains(c.config.Namespaces, namespace)
}

// queueChange queues the keys that an event concerns. Only an edit of a Gateway cuts its backoff short: the provisioner's own
// writes cause events too.
func (c *Provisioner) queueChange(kind string, old, now *unstructured.Unstructured) {
	u := cmp.Or(now, old)
	if now == nil {
		c.applied.Delete(keyOf(kind, u))
		c.plans.Delete(keyOf(kind, u))
	}
	switch kind {
	case classKind, config.KindReferenceGrant, "Pod", istiodDeployment, istiodPod:
		c.changes.Add(1)
		c.recheck.Store(true)
	case config.KindListenerSet, config.KindNamespace:
		if old == nil || now == nil || edited(old, now) {
			c.changes.Add(1)
			c.recheck.Store(true)
		}
	case config.KindAPIGateway:
		if old != nil && now != nil && !edited(old, now) {
			c.queue.Recheck(keyOf(kind, u))
			return
		}
		c.queue.Add(keyOf(kind, u))
		for _, access := range secretAccess {
			for _, role := range c.list(access.kind) {
				if role.GetName() == roleFor(u) {
					c.queue.Recheck(keyOf(access.kind, role))
				}
			}
		}
	case "Role", "RoleBinding":
		c.queue.Recheck(keyOf(kind, u))
		if gateway := c.gatewayOfRole(u.GetName()); gateway != nil {
			c.queue.Recheck(keyOf(config.KindAPIGateway, gateway))
		}
	default:
		// The label survives the removal of the owner reference.
		c.queue.Recheck(reconcile.Key{Kind: config.KindAPIGateway, Namespace: u.GetNamespace(), Name: u.GetLabels()[mesh.LabelGatewayName]})
	}
}

// edited reports whether an object has changed in more than its status.
func edited(old, now *unstructured.Unstructured) bool {
	return old.GetUID() != now.GetUID() || old.GetGeneration() != now.GetGeneration() ||
		!maps.Equal(old.GetLabels(), now.GetLabels()) || !maps.Equal(old.GetAnnotations(), now.GetAnnotations())
}

// sync brings the class, a Gateway or a Role up to date. Roles have keys of their own, so that a Gateway whose writes hang does
// not delay the withdrawal of a Secret.
func (c *Provisioner) sync(ctx context.Context, key reconcile.Key) error {
	if !c.synced() {
		c.recheck.Store(true)
		return nil
	}
	u, w := c.cached(key.Kind, key.Namespace, key.Name)
	switch {
	case key.Kind == classKind && key.Name == istioClass && w != nil:
		return c.adoptClass(ctx, w.Resource(), u)
	case key.Kind == classKind && u == nil && w != nil:
		return c.createClass(ctx, w.Resource(), mesh.DefaultGatewayClass)
	case key.Kind == classKind || u == nil: // Kubernetes' garbage collector deletes the objects of deleted Gateways
		return nil
	case key.Kind != config.KindAPIGateway:
		return c.withdrawSecrets(ctx, w.Resource(), u)
	}
	applying, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	failure := c.syncGateway(applying, u)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return errors.Join(failure, c.report(ctx, u, failure))
}

// plan is what a Gateway's spec, its ListenerSets, its class and the grants ask for.
type plan struct {
	// frozen is set for an invalid Gateway. The control plane serves its last valid version, so its objects stay as they are.
	frozen bool
	// foreign is set if its class has another controller.
	foreign bool
	// istiod is set if its class is Istio's, and its revision is not ours.
	istiod bool
	// hasSets is set if ListenerSets name it.
	hasSets bool
	// listeners is empty unless it is accepted. secrets are the names to share, by namespace.
	listeners []rule.Listener
	secrets   map[string][]string
}

func (c *Provisioner) newPlan(gateway *unstructured.Unstructured) (plan, error) {
	s, err := c.link(gateway)
	if err != nil {
		return plan{}, err
	}
	name := keyOf(config.KindAPIGateway, gateway)
	if invalid(s, name, accepted).Reason != "" {
		return plan{frozen: true}, nil
	}
	g := s.GatewayAPI.Own(name)
	if g == nil {
		// A class that is missing for a moment, as during a reinstallation, must not release the load balancer.
		controller := s.GatewayAPI.Classes.At(string(field[gatewayv1.GatewaySpec](gateway, "spec").GatewayClassName))
		return plan{foreign: controller != nil && *controller != mesh.GatewayController, istiod: s.GatewayAPI.LeftToIstio(name)}, nil
	}
	if listeners, rejected := accept(g); rejected.Reason == "" {
		listen, requested := s.GatewayAPI.Listen(name), s.GatewayAPI.Requested(name)
		for i := range requested {
			listen.Servers = append(listen.Servers, requested[i].Server)
		}
		return plan{hasSets: len(s.GatewayAPI.SetsOf(name)) > 0, listeners: withSets(listeners, requested), secrets: c.secretsOf(listen)}, nil
	}
	return plan{}, nil
}

// syncGateway brings the objects of one Gateway up to date. It writes only what differs.
func (c *Provisioner) syncGateway(ctx context.Context, gateway *unstructured.Unstructured) error {
	p, err := c.planFor(gateway)
	if len(p.listeners) > 0 {
		return c.provision(ctx, gateway, p)
	}
	if name := c.nameOf(gateway); p.foreign && (!p.istiod || name == nameFor(gateway.GetName())) { // istiod takes back its own
		for _, kind := range provisioned {
			if u, _ := c.cached(kind.kind, gateway.GetNamespace(), name); u != nil && metav1.IsControlledBy(u, gateway) {
				err = errors.Join(err, c.remove(ctx, kind.resource, u))
			}
		}
	}
	if field[gatewayv1.GatewaySpec](gateway, "spec").GatewayClassName == istioClass && c.adoptable() {
		err = errors.Join(err, c.istiodBlocks())
	}
	return err
}

// link compiles a Gateway with its ListenerSets, the cached classes and the grants for their Secrets, as the control plane does.
func (c *Provisioner) link(gateway *unstructured.Unstructured) (*world.Snapshot, error) {
	sets := c.setsOf(gateway)
	updates := c.namespacesOf(append(sets, gateway))
	for _, u := range c.list(classKind) {
		controller := field[gatewayv1.GatewayClassSpec](u, "spec").ControllerName
		updates = append(updates, mesh.SetGatewayClass{Name: u.GetName(), Controller: string(controller)})
	}
	referenced := secretNamespaces(append(sets, gateway))
	grants := slices.DeleteFunc(c.list(config.KindReferenceGrant), func(u *unstructured.Unstructured) bool {
		return !referenced[u.GetNamespace()]
	})
	byKind := map[string][]*unstructured.Unstructured{
		config.KindAPIGateway: {gateway}, config.KindListenerSet: sets, config.KindReferenceGrant: grants,
	}
	apiServer, _ := netip.ParseAddr(os.Getenv("KUBERNETES_SERVICE_HOST")) // of the cluster's primary IP family
	for kind, all := range byKind {
		for _, u := range all {
			u = u.DeepCopy()
			delete(u.Object, "status")
			text, err := u.MarshalJSON()
			if err != nil {
				return nil, fmt.Errorf("encode %s %s/%s: %w", u.GetKind(), u.GetNamespace(), u.GetName(), err)
			}
			o := config.Object{Kind: kind, Namespace: u.GetNamespace(), Name: u.GetName(), JSON: text, Created: u.GetCreationTimestamp().Unix()}
			o.IPStack = ipstack.Of(apiServer, false)
			value, findings := config.Compile(o)
			updates = append(updates, mesh.SetObject{Name: o.ID(), Value: value, Findings: findings})
		}
	}
	return world.Folded{}.Apply(updates...).Snapshot(), nil
}

// provision applies the objects of an accepted Gateway, and returns why it may not.
func (c *Provisioner) provision(ctx context.Context, gateway *unstructured.Unstructured, p plan) error {
	if gateway.GetDeletionTimestamp() != nil {
		return nil
	}
	if !c.manages(gateway.GetNamespace()) {
		return fmt.Errorf("namespace %s %w", gateway.GetNamespace(), errUnmanaged)
	}
	image, name := c.injectedImage(gateway.GetNamespace()), c.nameOf(gateway)
	if live, _ := c.cached("Deployment", gateway.GetNamespace(), name); live != nil && image == "" {
		image, _, _ = unstructured.NestedString(live.Object, "spec", "template", "metadata", "annotations", annotationImage)
	}
	unshared := c.shareSecrets(ctx, gateway, p.secrets)
	if name != nameFor(gateway.GetName()) {
		if unshared != nil { // our pods would replace Istio's, and serve no TLS
			return unshared
		}
		return c.provisionInPlace(ctx, gateway, Template{Image: image, Balancer: c.config.Balancer}, p.listeners)
	}
	service, _ := c.cached("Service", gateway.GetNamespace(), name)
	template := Template{Image: image, Balancer: c.config.Balancer.forService(service)}
	return worse(c.applyAll(ctx, provisioned, template.objects(gateway, p.listeners), gateway), unshared)
}

// injectedImage returns the proxy image that a namespace's new pods get, or "" while the injectors disagree. Gateways that rolled
// during an upgrade of the control plane could get the old image again.
func (c *Provisioner) injectedImage(namespace string) string {
	var images []string
	for _, pod := range c.list("Pod") {
		if field[corev1.PodStatus](pod, "status").Phase != corev1.PodRunning {
			continue
		}
		var args []string
		for _, container := range field[corev1.PodSpec](pod, "spec").Containers {
			args = append(args, container.Args...)
		}
		image, pins := installation.ProxyPinsFromArgs(args)
		images = append(images, pins.Image(image, namespace))
	}
	if len(slices.Compact(images)) != 1 {
		return ""
	}
	return images[0]
}

// report sets or removes the provisioner's condition.
func (c *Provisioner) report(ctx context.Context, gateway *unstructured.Unstructured, failure error) error {
	// The writes may have taken seconds, in which the control plane has changed the status.
	latest, _ := c.cached(config.KindAPIGateway, gateway.GetNamespace(), gateway.GetName())
	if latest == nil || edited(gateway, latest) || apierrors.IsConflict(failure) {
		return nil
	}
	status := field[gatewayv1.GatewayStatus](latest, "status")
	if failure == nil {
		meta.RemoveStatusCondition(&status.Conditions, provisioningFailed)
	} else {
		reason := string(gatewayv1.GatewayReasonNoResources)
		if transient(failure) {
			reason = reasonRetrying
		}
		conditions{&status.Conditions, latest.GetGeneration()}.set(provisioningFailed, true, reason, fmt.Sprintf("%.1000s", failure))
	}
	if ifChanged(latest, status) == nil {
		return nil
	}
	return c.writeStatus(ctx, config.KindAPIGateway, latest, status)
}
