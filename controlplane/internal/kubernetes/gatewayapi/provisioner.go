package gatewayapi

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/dynamic"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/world"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

const (
	// provisioningFailed is the provisioner's condition on a Gateway. It exists only while it is true.
	provisioningFailed = "isthmus.dev/ProvisioningFailed"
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
}

// Provisioner creates the GatewayClass and the objects of each Gateway. It decides from the specs of Gateways, classes and
// grants, none of which the control plane may write, so a compromised control plane cannot direct it.
type Provisioner struct {
	*reconciler
	config ProvisionerConfig

	// The rest is owned by Run.
	applied map[types.UID]application
	// bindings caches the provisioner's role bindings by namespace, for one pass.
	bindings map[string]*unstructured.Unstructured
}

// NewProvisioner returns a provisioner. It starts nothing.
func NewProvisioner(client dynamic.Interface, c ProvisionerConfig, log *slog.Logger) *Provisioner {
	return &Provisioner{reconciler: newReconciler(client, log), config: c, applied: map[types.UID]application{}}
}

// Run provisions until ctx ends.
func (c *Provisioner) Run(ctx context.Context) error {
	c.run(ctx, c.discover, func(ctx context.Context) {
		if c.beginPass(false) && c.synced() {
			c.pass(ctx)
		}
	})
	return nil
}

// discover starts the watches once the cluster has the Gateway API's CRDs.
func (c *Provisioner) discover(ctx context.Context) {
	if !c.watchGateways(ctx, config.KindReferenceGrant) {
		return
	}
	c.watch(ctx, scope{"Pod", mesh.SystemNamespace}, corev1.SchemeGroupVersion.WithResource("pods"), injectorPods)
	kinds, namespaces := provisioned, c.config.Namespaces
	if c.config.ShareSecrets {
		kinds = slices.Concat(provisioned, secretAccess)
	}
	if len(namespaces) == 0 {
		namespaces = []string{metav1.NamespaceAll}
	}
	for _, namespace := range namespaces {
		for _, p := range kinds {
			c.watch(ctx, scope{p.kind, namespace}, p.resource, managedSelector)
		}
	}
}

func (c *Provisioner) manages(namespace string) bool {
	return len(c.config.Namespaces) == 0 || slices.Contains(c.config.Namespaces, namespace)
}

// pass brings the objects of every Gateway up to date. It writes only what differs.
func (c *Provisioner) pass(ctx context.Context) {
	c.ensureClass(ctx)
	c.forgetDeleted()
	c.bindings = map[string]*unstructured.Unstructured{}
	gateways, _ := c.list(config.KindAPIGateway)
	s, err := c.link(gateways)
	if err != nil {
		c.fail(err)
		return
	}
	image := c.injectedImage()
	foreign, roles := map[types.UID]bool{}, map[types.NamespacedName]bool{}
	for _, u := range gateways {
		name := mesh.ObjectName{Kind: config.KindAPIGateway, Namespace: u.GetNamespace(), Name: u.GetName()}
		var failure error
		if invalid(s, name, accepted).Reason != "" {
			// The control plane serves the last valid version, so the objects stay as they are.
			roles[types.NamespacedName{Name: roleFor(u)}] = true
		} else if g := s.GatewayAPI.Own(name); g == nil {
			// A class that is missing for a moment, as during a reinstallation, must not release the load balancer.
			class := field[gatewayv1.GatewaySpec](u, "spec").GatewayClassName
			controller := s.GatewayAPI.Classes.At(string(class))
			foreign[u.GetUID()] = controller != nil && *controller != mesh.GatewayController
		} else if listeners, rejected := accept(g); rejected.Reason == "" {
			secrets := c.secretsOf(s.GatewayAPI.Listen(name))
			for namespace := range secrets {
				roles[types.NamespacedName{Namespace: namespace, Name: roleFor(u)}] = true
			}
			failure = c.provision(ctx, u, listeners, secrets, image)
		}
		c.report(ctx, u, failure)
	}
	for _, kind := range provisioned { // Kubernetes' garbage collector deletes those of deleted Gateways
		c.removeUnless(ctx, kind, func(u *unstructured.Unstructured) bool {
			owner := metav1.GetControllerOf(u)
			return owner == nil || !foreign[owner.UID]
		})
	}
	c.withdrawSecrets(ctx, roles)
}

// link compiles Gateways with the cached classes and grants, as the control plane does.
func (c *Provisioner) link(gateways []*unstructured.Unstructured) (*world.Snapshot, error) {
	var updates []mesh.Update
	classes, _ := c.list(classKind)
	for _, u := range classes {
		controller := field[gatewayv1.GatewayClassSpec](u, "spec").ControllerName
		updates = append(updates, mesh.SetGatewayClass{Name: u.GetName(), Controller: string(controller)})
	}
	grants, _ := c.list(config.KindReferenceGrant)
	byKind := map[string][]*unstructured.Unstructured{config.KindAPIGateway: gateways, config.KindReferenceGrant: grants}
	for kind, all := range byKind {
		for _, u := range all {
			u = u.DeepCopy()
			delete(u.Object, "status")
			text, err := u.MarshalJSON()
			if err != nil {
				return nil, fmt.Errorf("encode %s %s/%s: %w", u.GetKind(), u.GetNamespace(), u.GetName(), err)
			}
			o := config.Object{Kind: kind, Namespace: u.GetNamespace(), Name: u.GetName(), JSON: text}
			value, findings := config.Compile(o)
			updates = append(updates, mesh.SetObject{Name: o.ID(), Value: value, Findings: findings})
		}
	}
	return world.Folded{}.Apply(updates...).Snapshot(), nil
}

// provision applies the objects of an accepted Gateway, and returns why it may not.
func (c *Provisioner) provision(
	ctx context.Context, gateway *unstructured.Unstructured, listeners []rule.Listener, secrets map[string][]string, image string,
) error {
	if gateway.GetDeletionTimestamp() != nil {
		return nil
	}
	if !c.manages(gateway.GetNamespace()) {
		return fmt.Errorf("namespace %s is not in the Helm value gatewayAPI.namespaces; add it, or move the Gateway", gateway.GetNamespace())
	}
	if live, _ := c.cached("Deployment", gateway.GetNamespace(), nameFor(gateway.GetName())); live != nil && image == "" {
		image, _, _ = unstructured.NestedString(live.Object, "spec", "template", "metadata", "annotations", annotationImage)
	}
	unshared := c.shareSecrets(ctx, gateway, secrets)
	service, _ := c.cached("Service", gateway.GetNamespace(), nameFor(gateway.GetName()))
	template := Template{Image: image, Balancer: c.config.Balancer.forService(service)}
	if err := c.applyAll(ctx, provisioned, template.objects(gateway, listeners), gateway); err != nil {
		return err
	}
	return unshared
}

// injectedImage returns the proxy image that new pods get, or "" while the injectors disagree. Gateways that rolled
// during an upgrade of the control plane could get the old image again.
func (c *Provisioner) injectedImage() string {
	var images []string
	pods, _ := c.list("Pod")
	for _, pod := range pods {
		if field[corev1.PodStatus](pod, "status").Phase != corev1.PodRunning {
			continue
		}
		image := ""
		for _, container := range field[corev1.PodSpec](pod, "spec").Containers {
			for _, arg := range container.Args {
				if value, ok := strings.CutPrefix(arg, "--proxy-image="); ok {
					image = value
				}
			}
		}
		images = append(images, image)
	}
	if len(slices.Compact(images)) != 1 {
		return ""
	}
	return images[0]
}

// report sets or removes the provisioner's condition. A rejection is retried without slowing down the other Gateways.
func (c *Provisioner) report(ctx context.Context, gateway *unstructured.Unstructured, failure error) {
	status := field[gatewayv1.GatewayStatus](gateway, "status")
	if failure == nil {
		meta.RemoveStatusCondition(&status.Conditions, provisioningFailed)
	} else {
		c.retry = true
		own := conditions{&status.Conditions, gateway.GetGeneration()}
		own.set(provisioningFailed, true, string(gatewayv1.GatewayReasonNoResources), fmt.Sprintf("%.1000s", failure))
	}
	if ifChanged(gateway, status) != nil {
		c.writeStatus(ctx, config.KindAPIGateway, gateway, status)
	}
}
