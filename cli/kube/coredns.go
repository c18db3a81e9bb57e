package kube

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	release "k8s.io/apimachinery/pkg/util/version"

	"isthmus.dev/isthmus/cli/kube/corefile"
	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/internal/hint"
)

const (
	// coreDNSName is that of CoreDNS's Deployment and ConfigMap in kube-system.
	coreDNSName, corefileKey = "coredns", "Corefile"
	// k3s and AKS overwrite the Corefile, and import additions from this ConfigMap.
	customDNSName, customDNSKey = "coredns-custom", "isthmus.server"
	nodeLocalDNSName            = "node-local-dns"
	// multiclusterSince is the first CoreDNS whose kubernetes plugin has the option multicluster. An earlier one cannot start with it.
	multiclusterSince = "1.12.2"
)

// coreDNS is what the cluster's CoreDNS needs in order to serve the clusterset zone.
type coreDNS struct {
	installation.DNS
	account string
	// block belongs in this key of this ConfigMap.
	block, configMap, key string
	// patched is set if the zone is configured because Isthmus added it.
	patched bool
}

// InspectDNS reports whether the cluster's DNS server is configured for the clusterset zone, and how to configure it.
func (c *Client) InspectDNS(ctx context.Context) installation.DNS { return c.inspectDNS(ctx).DNS }

func (c *Client) inspectDNS(ctx context.Context) coreDNS {
	d := coreDNS{account: coreDNSName, configMap: coreDNSName, key: corefileKey}
	d.block, _ = corefile.Corefile{}.Block()
	deployment, err := c.live(ctx, reference{"apps/v1", "Deployment", metav1.NamespaceSystem, coreDNSName}.object())
	switch {
	case err != nil:
		d.Obstacle = err
	case deployment == nil:
		d.Obstacle, d.Manual = c.otherDNSServer(ctx), forwardingSteps(d.block)
		return d
	default:
		d.Obstacle = c.inspectCoreDNS(ctx, deployment, &d)
	}
	d.Manual = d.steps()
	if !c.nodeCacheForwards(ctx) {
		d.Configured = false
		d.Obstacle = cmp.Or(d.Obstacle, unpatchable("NodeLocal DNSCache does not forward "+corefile.Zone+" to CoreDNS",
			"add the zone to ConfigMap kube-system/"+nodeLocalDNSName+", and run the command again"))
		d.Manual += "\nadd to the Corefile in ConfigMap kube-system/" + nodeLocalDNSName + ":\n" +
			indented("a copy of the server block for the cluster domain, named "+corefile.Zone+":53")
	}
	return d
}

// inspectCoreDNS fills d, and returns why the zone cannot be added.
func (c *Client) inspectCoreDNS(ctx context.Context, deployment *unstructured.Unstructured, d *coreDNS) error {
	const byHand = "add the zone where CoreDNS's configuration is managed"
	var pod corev1.PodTemplateSpec
	template, _, _ := unstructured.NestedMap(deployment.Object, "spec", "template")
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(template, &pod); err != nil {
		return fmt.Errorf("read %s: %w", nameOf(deployment), err)
	}
	d.account = cmp.Or(pod.Spec.ServiceAccountName, "default")
	stored, err := c.live(ctx, systemConfigMap(coreDNSName))
	if err != nil {
		return err
	}
	text := dataOf(stored)[corefileKey]
	if text == "" || !mountsConfigMap(pod.Spec, coreDNSName) {
		return unpatchable("CoreDNS does not read its Corefile from ConfigMap kube-system/"+coreDNSName, byHand)
	}
	config, err := corefile.Parse(text)
	if err != nil {
		return unpatchable("cannot read the Corefile in "+nameOf(stored)+": "+err.Error(), "correct the Corefile")
	}
	block, hasPlugin := config.Block()
	d.block, d.Configured = block, config.ServesZone()
	if config.ImportsCustomServers() && mountsConfigMap(pod.Spec, customDNSName) {
		d.configMap, d.key = customDNSName, customDNSKey
		if stored, err = c.live(ctx, systemConfigMap(customDNSName)); err != nil {
			return err
		}
		d.Configured = d.Configured || servesZone(dataOf(stored))
	}
	d.patched = d.Configured && strings.Contains(text+dataOf(stored)[d.key], corefile.Begin)
	if d.Configured {
		return nil
	}
	switch version := c.coreDNSVersion(ctx, pod); {
	case version == nil:
		return unpatchable("cannot tell the version of CoreDNS from its image tag or its log", "make sure that it is "+multiclusterSince+" or newer, and add the zone yourself")
	case version.LessThan(release.MustParseGeneric(multiclusterSince)):
		return unpatchable("CoreDNS "+version.String()+" cannot serve ServiceImports", "upgrade CoreDNS to "+multiclusterSince+" or newer; an older one does not start with the multicluster option")
	case !hasPlugin:
		return unpatchable("no server block of the Corefile has the kubernetes plugin", byHand)
	case !config.Reloads():
		return unpatchable("the Corefile lacks the reload plugin, so CoreDNS would not notice the change", "add reload to the Corefile and restart CoreDNS, or add the zone yourself")
	case stored != nil && stored.GetLabels()["addonmanager.kubernetes.io/mode"] == "Reconcile":
		return unpatchable("the add-on manager reverts changes of "+nameOf(stored), byHand)
	}
	return nil
}

func unpatchable(problem, fix string) error {
	return hint.Wrap(hint.Code(errors.New(problem), "dns_unsupported"), fix)
}

// otherDNSServer names the DNS server of a cluster without CoreDNS's usual Deployment.
func (c *Client) otherDNSServer(ctx context.Context) error {
	const second = "run a CoreDNS of your own for the zone, and forward " + corefile.Zone + " to it"
	if found, _ := c.live(ctx, reference{"apps/v1", "DaemonSet", "openshift-dns", "dns-default"}.object()); found != nil {
		return unpatchable("OpenShift's DNS operator manages the Corefile", second+" in spec.servers of dns.operator/default")
	}
	if found, _ := c.live(ctx, reference{"apps/v1", "Deployment", metav1.NamespaceSystem, "kube-dns"}.object()); found != nil {
		return unpatchable("the cluster's DNS server is kube-dns, which cannot serve ServiceImports", second+" in stubDomains of ConfigMap kube-system/kube-dns")
	}
	return unpatchable("the cluster has no Deployment kube-system/"+coreDNSName, "if CoreDNS runs under another name, add the zone to its Corefile; otherwise "+second)
}

// nodeCacheForwards reports false if NodeLocal DNSCache runs and lacks the zone. It then sends the zone's queries to the node's resolver.
func (c *Client) nodeCacheForwards(ctx context.Context) bool {
	if cache, _ := c.live(ctx, reference{"apps/v1", "DaemonSet", metav1.NamespaceSystem, nodeLocalDNSName}.object()); cache == nil {
		return true
	}
	data, _ := c.ConfigMap(ctx, metav1.NamespaceSystem, nodeLocalDNSName) // unreadable counts as lacking
	return servesZone(data)
}

var (
	taggedVersion = regexp.MustCompile(`coredns[^/:]*:v?(1\.\d+\.\d+)`)
	loggedVersion = regexp.MustCompile(`(?m)^CoreDNS-(\d+\.\d+\.\d+)`)
)

// coreDNSVersion returns the version in the image's tag, or else the one that a pod logged when it started; nil if there is neither.
func (c *Client) coreDNSVersion(ctx context.Context, pod corev1.PodTemplateSpec) *release.Version {
	var found []string
	for _, container := range pod.Spec.Containers {
		if found == nil {
			found = taggedVersion.FindStringSubmatch(container.Image)
		}
	}
	var pods corev1.PodList
	if found == nil {
		options := &metav1.ListOptions{LabelSelector: labels.Set(pod.Labels).String(), Limit: 5}
		_ = c.server.Core().Get().Namespace(metav1.NamespaceSystem).Resource("pods").VersionedParams(options, metav1.ParameterCodec).Do(ctx).Into(&pods)
	}
	for i := 0; found == nil && i < len(pods.Items); i++ {
		log, _ := c.server.Core().Get().Namespace(metav1.NamespaceSystem).Resource("pods").Name(pods.Items[i].Name).SubResource("log").
			Param("container", coreDNSName).Param("limitBytes", "65536").DoRaw(ctx)
		found = loggedVersion.FindStringSubmatch(string(log))
	}
	if found == nil {
		return nil
	}
	version, _ := release.ParseGeneric(found[1])
	return version
}

func systemConfigMap(name string) *unstructured.Unstructured {
	return reference{"v1", "ConfigMap", metav1.NamespaceSystem, name}.object()
}

// dataOf returns a copy of a ConfigMap's data. It is empty, but not nil, if configMap is nil.
func dataOf(configMap *unstructured.Unstructured) map[string]string {
	if configMap != nil {
		if data, _, _ := unstructured.NestedStringMap(configMap.Object, "data"); data != nil {
			return data
		}
	}
	return map[string]string{}
}

// servesZone reports whether a key of a ConfigMap that CoreDNS reads configures the zone.
func servesZone(data map[string]string) bool {
	for key, text := range data {
		if key == corefileKey || strings.HasSuffix(key, ".server") || strings.HasSuffix(key, ".override") {
			if config, _ := corefile.Parse(text); config.ServesZone() {
				return true
			}
		}
	}
	return false
}

func mountsConfigMap(pod corev1.PodSpec, name string) bool {
	return slices.ContainsFunc(pod.Volumes, func(v corev1.Volume) bool { return v.ConfigMap != nil && v.ConfigMap.Name == name })
}

func (d coreDNS) steps() string {
	return "with CoreDNS " + multiclusterSince + " or newer, let it read ServiceImports:\n" + indented(grantCommands(metav1.NamespaceSystem+":"+d.account)) +
		"\nand add to the key " + d.key + " of ConfigMap kube-system/" + d.configMap + ":\n" + indented(d.block)
}

func forwardingSteps(block string) string {
	return "let a CoreDNS " + multiclusterSince + " or newer read Services, EndpointSlices, namespaces, and also ServiceImports:\n" +
		indented(grantCommands("NAMESPACE:SERVICE-ACCOUNT")) + "\nand add to its Corefile:\n" + indented(block)
}

// grantCommands use another name than [dnsRole], because uninstall must not delete what an administrator created.
func grantCommands(account string) string {
	return "kubectl create clusterrole coredns-serviceimports --verb=list,watch --resource=serviceimports.multicluster.x-k8s.io\n" +
		"kubectl create clusterrolebinding coredns-serviceimports --clusterrole=coredns-serviceimports --serviceaccount=" + account
}

func indented(text string) string {
	return "  " + strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n  ")
}
