package kube

import (
	"context"
	"errors"
	"fmt"
	"maps"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"isthmus.dev/isthmus/cli/kube/corefile"
	"isthmus.dev/isthmus/internal/hint"
)

// dnsRole is the ClusterRole and the binding that let CoreDNS read ServiceImports. They are not in the inventory, so a later
// install without --dns does not prune them.
const dnsRole = "isthmus-coredns"

func dnsPermissions(account string) []*unstructured.Unstructured {
	role := labelled(reference{"rbac.authorization.k8s.io/v1", "ClusterRole", "", dnsRole}.object())
	role.Object["rules"] = []any{map[string]any{"apiGroups": []any{"multicluster.x-k8s.io"}, "resources": []any{"serviceimports"}, "verbs": []any{"list", "watch"}}}
	binding := labelled(reference{"rbac.authorization.k8s.io/v1", "ClusterRoleBinding", "", dnsRole}.object())
	binding.Object["roleRef"] = map[string]any{"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": dnsRole}
	binding.Object["subjects"] = []any{map[string]any{"kind": "ServiceAccount", "namespace": metav1.NamespaceSystem, "name": account}}
	return []*unstructured.Unstructured{role, binding}
}

// PatchDNS adds the clusterset zone to CoreDNS. It changes nothing if the zone was configured by other means.
func (c *Client) PatchDNS(ctx context.Context, each func(object, outcome string)) error {
	d := c.inspectDNS(ctx)
	target := systemConfigMap(d.configMap)
	if d.Obstacle != nil {
		return d.Obstacle
	} else if d.Configured && !d.patched {
		each(nameOf(target), "kept")
		return nil
	}
	if _, err := c.locate(ctx, serviceImportKind()); errors.Is(err, errKindNotServed) {
		return unpatchable("the cluster does not serve ServiceImports in version v1alpha1, which CoreDNS reads", "install the CRDs of the Multi-Cluster Services API: omit --skip-crds, and set crds.mcs=true")
	}
	if err := c.applyAll(ctx, dnsPermissions(d.account), each); err != nil { // first, so that CoreDNS never has the zone without them
		return err
	}
	if d.patched {
		each(nameOf(target), "unchanged")
		return nil
	}
	stored, err := c.live(ctx, target)
	if err != nil {
		return err
	}
	data, outcome := dataOf(stored), "configured"
	rest, err := corefile.Remove(data[d.key]) // markers may remain of a block that was deleted by hand
	if err != nil {
		return damagedMarkers(target, err)
	}
	data[d.key] = corefile.Add(rest, d.block)
	if stored == nil {
		target.Object["data"], outcome = map[string]any{d.key: data[d.key]}, "created"
		err = c.applyAll(ctx, []*unstructured.Unstructured{labelled(target)}, func(string, string) {})
	} else {
		err = c.replaceData(ctx, stored, data)
	}
	if err == nil {
		each(nameOf(target), outcome)
	}
	return err
}

// UnpatchDNS undoes [Client.PatchDNS]. left, with a hint, describes something that may remain and should not stop an uninstall.
func (c *Client) UnpatchDNS(ctx context.Context, each func(object string)) (left, err error) {
	inUse := false
	for _, at := range [][2]string{{coreDNSName, corefileKey}, {customDNSName, customDNSKey}} {
		stored, err := c.live(ctx, systemConfigMap(at[0]))
		if err != nil {
			return hint.Wrap(fmt.Errorf("cannot tell whether CoreDNS was patched: %w", err), "if you installed with --dns patch, let a cluster administrator run isthmus uninstall again"), nil
		}
		data, err := c.removeZone(ctx, stored, at[1], each)
		if err != nil {
			return nil, err
		}
		inUse = inUse || servesZone(data)
	}
	var ours []*unstructured.Unstructured
	for _, u := range dnsPermissions("") {
		if found, err := c.live(ctx, u); err != nil {
			return nil, err
		} else if found != nil && found.GetLabels()[definedBy] == installer {
			ours = append(ours, u)
		}
	}
	if inUse && len(ours) > 0 { // a tool that rewrites the Corefile may have dropped the comments
		return hint.Wrap(errors.New("CoreDNS has a configuration for "+corefile.Zone+" without the comments that mark it as added by Isthmus"),
			"if you do not need it, delete it and run: kubectl delete clusterrole,clusterrolebinding "+dnsRole), nil
	}
	return nil, c.removeAll(ctx, ours, each)
}

// removeZone removes the marked block from a key of a ConfigMap, which may be nil, and returns the remaining data.
func (c *Client) removeZone(ctx context.Context, stored *unstructured.Unstructured, key string, each func(object string)) (map[string]string, error) {
	data := dataOf(stored)
	rest, err := corefile.Remove(data[key])
	if err != nil {
		return nil, damagedMarkers(stored, err)
	} else if rest == data[key] {
		return data, nil
	}
	data[key] = rest
	maps.DeleteFunc(data, func(k, text string) bool { return k == key && text == "" })
	if len(data) == 0 && stored.Object["binaryData"] == nil && stored.GetLabels()[definedBy] == installer {
		return data, c.removeAll(ctx, []*unstructured.Unstructured{stored}, each)
	}
	if err := c.replaceData(ctx, stored, data); err != nil {
		return nil, err
	}
	each("zone " + corefile.Zone + " in " + nameOf(stored))
	return data, nil
}

func damagedMarkers(configMap *unstructured.Unstructured, err error) error {
	return hint.Wrap(hint.Code(fmt.Errorf("%s: %w", nameOf(configMap), err), "dns_unsupported"),
		"delete these comments and the server block for "+corefile.Zone+" yourself, and run the command again")
}

// replaceData fails if the ConfigMap has changed since it was read, so it overwrites no other edit.
func (c *Client) replaceData(ctx context.Context, configMap *unstructured.Unstructured, data map[string]string) error {
	api, err := c.locate(ctx, configMap)
	if err == nil {
		err = unstructured.SetNestedStringMap(configMap.Object, data, "data")
	}
	if err == nil {
		_, err = api.Update(ctx, configMap, metav1.UpdateOptions{FieldManager: installer})
	}
	if err != nil {
		return hint.Wrap(c.server.Explain(err, "update "+nameOf(configMap)), "check that you may update this ConfigMap, and run the command again")
	}
	return nil
}
