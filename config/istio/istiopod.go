package istio

import (
	"cmp"
	"encoding/json"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// This file recognizes what Istio has put into a pod.

const (
	proxy               = "istio-proxy"
	statusAnnotation    = "sidecar.istio.io/status"
	overridesAnnotation = "proxy.istio.io/overrides"
)

// IsRouter reports whether a pod runs Istio's proxy as a gateway.
func IsRouter(p *corev1.Pod) bool {
	return slices.ContainsFunc(p.Spec.Containers, func(c corev1.Container) bool {
		return c.Name == proxy && len(c.Args) > 1 && c.Args[0] == "proxy" && c.Args[1] == "router"
	})
}

// OriginalPod returns a copy of a pod as it was before Istio's injector changed it, as far as the injector has recorded that.
// A gateway with a fixed image was never injected, and stays as it is.
func OriginalPod(injected *corev1.Pod) *corev1.Pod {
	p := injected.DeepCopy()
	all := slices.Concat(p.Spec.InitContainers, p.Spec.Containers)
	at := slices.IndexFunc(all, func(c corev1.Container) bool { return c.Name == proxy && c.Image != "auto" })
	if at < 0 || IsRouter(p) && p.Annotations[statusAnnotation] == "" {
		return p
	}
	added := decode[struct{ InitContainers, Containers, Volumes []string }](p.Annotations[statusAnnotation])
	names := slices.Concat(added.InitContainers, added.Containers, []string{proxy, "istio-init", "istio-validation"})
	isAdded := func(c corev1.Container) bool { return slices.Contains(names, c.Name) }
	p.Spec.InitContainers, p.Spec.Containers = slices.DeleteFunc(p.Spec.InitContainers, isAdded), slices.DeleteFunc(p.Spec.Containers, isAdded)
	p.Spec.Volumes = slices.DeleteFunc(p.Spec.Volumes, func(v corev1.Volume) bool { return slices.Contains(added.Volumes, v.Name) })

	overrides := decode[corev1.PodSpec](p.Annotations[overridesAnnotation])
	written := slices.Concat(overrides.Containers, overrides.InitContainers)
	if IsRouter(injected) {
		written = append(written, corev1.Container{Name: proxy})
	}
	if i := slices.IndexFunc(written, func(c corev1.Container) bool { return c.Name == proxy }); i >= 0 {
		written[i].Image = cmp.Or(written[i].Image, "auto")
		p.Spec.Containers = append(p.Spec.Containers, written[i])
	}
	env := map[string]string{}
	for _, e := range all[at].Env {
		env[e.Name] = e.Value
	}
	restoreProbes(p, decode[map[string]corev1.ProbeHandler](env["ISTIO_KUBE_APP_PROBERS"]))
	restoreAnnotations(p.Annotations, decode[map[string]string](env["ISTIO_PROMETHEUS_ANNOTATIONS"]))
	return p
}

// decode returns what it can read. A missing or damaged record restores nothing.
func decode[T any](text string) (out T) {
	_ = json.Unmarshal([]byte(text), &out)
	return out
}

func restoreProbes(p *corev1.Pod, byPath map[string]corev1.ProbeHandler) {
	for _, c := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
		for name, probe := range map[string]*corev1.Probe{"readyz": c.ReadinessProbe, "livez": c.LivenessProbe, "startupz": c.StartupProbe} {
			if was, ok := byPath["/app-health/"+c.Name+"/"+name]; ok && probe != nil {
				probe.ProbeHandler = was
			}
		}
		hooks := cmp.Or(c.Lifecycle, &corev1.Lifecycle{})
		for name, hook := range map[string]*corev1.LifecycleHandler{"prestopz": hooks.PreStop, "poststartz": hooks.PostStart} {
			if was, ok := byPath["/app-lifecycle/"+c.Name+"/"+name]; ok && hook != nil {
				hook.HTTPGet, hook.TCPSocket = was.HTTPGet, was.TCPSocket
			}
		}
	}
}

func restoreAnnotations(annotations, scrape map[string]string) {
	for _, key := range []string{statusAnnotation, overridesAnnotation, "istio.io/rev"} {
		delete(annotations, key)
	}
	if annotations["prometheus.io/port"] != "15020" {
		return
	}
	for _, key := range []string{"scrape", "port", "path"} {
		delete(annotations, "prometheus.io/"+key)
		if scrape[key] != "" {
			annotations["prometheus.io/"+key] = scrape[key]
		}
	}
}
