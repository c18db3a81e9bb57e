package install

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"isthmus.dev/isthmus/cmd/isthmus/internal/client"
	"isthmus.dev/isthmus/deploy/chart"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/installation"
)

// Release 24c33dad stored no Helm values. Each of its values can be read back from the four objects in legacyInstallation.

// legacyDefaults returns the values of that release, as dotted keys with their defaults.
func legacyDefaults() map[string]any {
	requests := func(cpu, memory string) any {
		return map[string]any{"requests": map[string]any{"cpu": cpu, "memory": memory}}
	}
	return map[string]any{
		"image.registry": "isthmus.dev", "image.tag": nil, "image.pullPolicy": nil, "injection.istioLabel": true,
		"controlPlane.replicas": 2, "controlPlane.logLevel": "info", "controlPlane.args": nil, "controlPlane.env": nil, "controlPlane.resources": requests("250m", "128Mi"),
		"controlPlane.nodeSelector": nil, "controlPlane.tolerations": nil, "controlPlane.affinity": nil,
		"gateway.replicas": 2, "gateway.type": "LoadBalancer", "gateway.addresses": nil, "gateway.annotations": nil, "gateway.resources": requests("100m", "64Mi"),
		"gateway.nodeSelector": nil, "gateway.tolerations": nil,
	}
}

type legacyInstallation struct{ controlPlane, gateway, service, webhook liveObject }

// liveObject has the fields of Deployments, Services and webhook configurations that hold values.
type liveObject struct {
	Metadata struct {
		Name                string
		Labels, Annotations map[string]string
		ManagedFields       []struct {
			Manager, Operation string
			FieldsV1           struct {
				Metadata struct {
					Annotations map[string]any `json:"f:annotations"`
				} `json:"f:metadata"`
				Spec map[string]any `json:"f:spec"`
			}
		}
	}
	Spec struct {
		Type     string
		Replicas int
		Template struct {
			Metadata struct{ Labels map[string]string }
			Spec     struct {
				Containers             []liveContainer
				NodeSelector, Affinity map[string]any
				Tolerations            []any
			}
		}
	}
	Webhooks []struct{ Name string }
	Rules    []struct{ Resources []string }
}

type liveContainer struct {
	Name, Image string
	Args        []string
	Env         []map[string]any
	Resources   map[string]any
}

// readObject returns the zero value for an object that does not exist.
func readObject(ctx context.Context, platform client.Platform, apiVersion, kind, namespace, name string) (liveObject, error) {
	var out liveObject
	object, err := platform.Object(ctx, apiVersion, kind, namespace, name)
	if err != nil {
		return out, err
	}
	text, err := json.Marshal(object)
	if err == nil {
		err = json.Unmarshal(text, &out)
	}
	if err != nil {
		return out, fmt.Errorf("read %s %s: %w", kind, name, err)
	}
	return out, nil
}

// recoverValues overwrites the values that release 24c33dad had with those of the live objects. It returns the recovered values that
// differ from their defaults, as KEY=VALUE.
func recoverValues(ctx context.Context, platform client.Platform, values map[string]any) ([]string, error) {
	var live legacyInstallation
	var failures [4]error
	live.controlPlane, failures[0] = readObject(ctx, platform, "apps/v1", "Deployment", chart.Namespace, "isthmus-controlplane")
	live.gateway, failures[1] = readObject(ctx, platform, "apps/v1", "Deployment", chart.Namespace, "isthmus-gateway")
	live.service, failures[2] = readObject(ctx, platform, "v1", "Service", chart.Namespace, "isthmus-gateway")
	live.webhook, failures[3] = readObject(ctx, platform, "admissionregistration.k8s.io/v1", "MutatingWebhookConfiguration", "", "isthmus-inject")
	if err := errors.Join(failures[:]...); err != nil {
		return nil, err
	}
	if live.controlPlane.Metadata.Name == "" {
		err := hint.Code(errors.New("the installed values are unknown: Deployment "+chart.Namespace+"/isthmus-controlplane does not exist"), "values_unknown")
		return nil, hint.Wrap(err, "run isthmus install, or "+giveValuesAgain)
	}
	found, defaults := live.values(), legacyDefaults()
	var recovered []string
	for _, key := range slices.Sorted(maps.Keys(defaults)) {
		section, name, _ := strings.Cut(key, ".")
		if stored, ok := values[section].(map[string]any); ok {
			delete(stored, name)
		}
		value := found[key]
		if isEmpty(value) || reflect.DeepEqual(value, defaults[key]) {
			continue
		}
		text, err := json.Marshal(value)
		if err != nil {
			return nil, fmt.Errorf("encode %s: %w", key, err)
		}
		chart.Merge(values, map[string]any{section: map[string]any{name: value}})
		if key == "controlPlane.env" {
			text = []byte("(not shown)") // it may hold credentials
		}
		recovered = append(recovered, key+"="+strings.Trim(string(text), `"`))
	}
	return recovered, nil
}

// isEmpty reports whether a value says nothing. False says something. Zero replicas are a pause, not a setting.
func isEmpty(value any) bool {
	switch v := reflect.ValueOf(value); v.Kind() {
	case reflect.Map, reflect.Slice, reflect.String:
		return v.Len() == 0
	}
	return value == nil || value == 0
}

// values returns what the objects say, by dotted key.
func (l legacyInstallation) values() map[string]any {
	found := map[string]any{"gateway.type": l.service.Spec.Type}
	l.controlPlane.addPodValues(found, "controlPlane", "controlplane")
	l.gateway.addPodValues(found, "gateway", "gateway")
	l.controlPlane.addControlPlaneValues(found)
	if l.webhook.Metadata.Name != "" {
		found["injection.istioLabel"] = slices.ContainsFunc(l.webhook.Webhooks, func(w struct{ Name string }) bool { return w.Name == "istio.inject.isthmus.dev" })
	}
	annotations := map[string]any{}
	for key, value := range l.service.Metadata.Annotations {
		if key == "isthmus.dev/addresses" {
			found["gateway.addresses"] = anyList(strings.Split(value, ","))
		} else if l.service.annotatedByInstall(key) {
			annotations[key] = value
		}
	}
	found["gateway.annotations"] = annotations
	return found
}

// annotatedByInstall tells the user's annotations from those of load balancer controllers, which must not become values.
func (o liveObject) annotatedByInstall(key string) bool {
	for _, fields := range o.Metadata.ManagedFields {
		_, owns := fields.FieldsV1.Metadata.Annotations["f:"+key]
		// kubectl applies the output of `isthmus install -o yaml`.
		if owns && (fields.Manager == installation.Manager || fields.Manager == "kubectl" || fields.Manager == "kubectl-client-side-apply") {
			return !strings.HasPrefix(key, "kubectl.kubernetes.io/")
		}
	}
	return false
}

func (o liveObject) container(name string) liveContainer {
	for _, c := range o.Spec.Template.Spec.Containers {
		if c.Name == name {
			return c
		}
	}
	return liveContainer{}
}

func (o liveObject) addPodValues(found map[string]any, section, container string) {
	if o.Metadata.Name == "" {
		return
	}
	pod := o.Spec.Template.Spec
	found[section+".replicas"], found[section+".nodeSelector"], found[section+".tolerations"], found[section+".affinity"] = o.Spec.Replicas, pod.NodeSelector, pod.Tolerations, pod.Affinity
	// Helm merges maps into the defaults, so a request that the user removed must stay removed.
	resources := map[string]any{"requests": map[string]any{"cpu": nil, "memory": nil}}
	chart.Merge(resources, o.container(container).Resources)
	found[section+".resources"] = resources
}

func (o liveObject) addControlPlaneValues(found map[string]any) {
	c := o.container("controlplane")
	if registry, tag, ok := strings.Cut(c.Image, "/controlplane:"); ok {
		found["image.registry"] = registry
		if tag != o.Metadata.Labels["app.kubernetes.io/version"] { // otherwise it is the default, which follows the CLI's version
			found["image.tag"] = tag
		}
	}
	// The chart's own arguments end with the log level, and the user's follow.
	for i, arg := range c.Args {
		if policy, ok := strings.CutPrefix(arg, "--proxy-pull-policy="); ok {
			found["image.pullPolicy"] = policy
		} else if level, ok := strings.CutPrefix(arg, "--log-level="); ok {
			found["controlPlane.logLevel"], found["controlPlane.args"] = level, anyList(c.Args[i+1:])
			break
		}
	}
	found["controlPlane.env"] = anyList(slices.DeleteFunc(c.Env, func(e map[string]any) bool { return e["name"] == "POD_NAME" || e["name"] == "POD_IP" }))
}

// anyList converts a list to the type that lists have in Helm values.
func anyList[T any](list []T) []any {
	var out []any
	for _, item := range list {
		out = append(out, item)
	}
	return out
}
