package inject

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/mesh"
)

// excludedOf are the arguments of the redirect for ports that pass by the sidecar. Annotations are Istio's
// (https://istio.io/latest/docs/reference/config/annotations/).
func excludedOf(annotations map[string]string) (args []string, err error) {
	for _, way := range []struct {
		annotation, flag string
		ports            []string
	}{
		{"traffic.sidecar.istio.io/excludeInboundPorts", "--exclude-inbound=", []string{strconv.Itoa(metricsPort), strconv.Itoa(kubeletPort)}},
		{"traffic.sidecar.istio.io/excludeOutboundPorts", "--exclude-outbound=", nil},
	} {
		for part := range strings.SplitSeq(annotations[way.annotation], ",") {
			if part = strings.TrimSpace(part); part == "" {
				continue
			}
			if n, err := strconv.ParseUint(part, 10, 16); err != nil || n == 0 {
				return nil, fmt.Errorf("annotation %s: %q is not a port", way.annotation, part)
			}
			way.ports = append(way.ports, part)
		}
		if len(way.ports) > 0 {
			args = append(args, way.flag+strings.Join(way.ports, ","))
		}
	}
	for name := range strings.SplitSeq(annotations[excludeInterfaces], ",") {
		if name = strings.TrimSpace(name); name == "" {
			continue
		}
		if !interfaceName.MatchString(name) || name == "lo" {
			return nil, fmt.Errorf("annotation %s: %q is not the name of an interface that can be excluded", excludeInterfaces, name)
		}
		args = append(args, "--exclude-interface="+name)
	}
	return args, nil
}

const excludeInterfaces = "traffic.sidecar.istio.io/excludeInterfaces"

var interfaceName = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,15}$`)

// preserveSourceOf is the redirect's argument for source preservation, if the pod enables it.
func preserveSourceOf(annotations map[string]string) ([]string, error) {
	switch value := annotations[mesh.PreserveSourceAnnotation]; value {
	case "true":
		return []string{mesh.PreserveSourceFlag}, nil
	case "", "false":
		return nil, nil
	default:
		return nil, fmt.Errorf(`annotation %s: %q is not "true" or "false"`, mesh.PreserveSourceAnnotation, value)
	}
}

// proxyConfig is the annotation with Istio's ProxyConfig, of which terminationDrainDuration counts.
const proxyConfig = "proxy.istio.io/config"

// drainOf is the sidecar's argument for how long it waits for traffic at shutdown: the pod's setting, else the cluster's, else none.
func drainOf(annotations map[string]string, cluster string) ([]string, error) {
	var said struct {
		Drain string `json:"terminationDrainDuration"`
	}
	if err := yaml.Unmarshal([]byte(annotations[proxyConfig]), &said); err != nil {
		return nil, fmt.Errorf("annotation %s: %w", proxyConfig, err)
	}
	text := cmp.Or(said.Drain, cluster)
	if text == "" {
		return nil, nil
	}
	d, err := ParseDrain(text)
	if err != nil {
		return nil, fmt.Errorf("annotation %s: terminationDrainDuration %w", proxyConfig, err)
	}
	return []string{"--drain=" + max(d, time.Millisecond).String()}, nil // 0 is the default to the sidecar
}

// ParseDrain parses a terminationDrainDuration.
func ParseDrain(text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 {
		return 0, fmt.Errorf("%q is not a duration such as 30s", text)
	}
	return d, nil
}

// resourcesOf are those that Istio's annotations say; without any the sidecar asks for little and has no limit.
func resourcesOf(annotations map[string]string) (corev1.ResourceRequirements, error) {
	out := corev1.ResourceRequirements{Requests: corev1.ResourceList{}}
	var bad []error
	set := func(list *corev1.ResourceList, name corev1.ResourceName, annotation, standard string) {
		text := cmp.Or(annotations["sidecar.istio.io/"+annotation], standard)
		if text == "" {
			return
		}
		quantity, err := resource.ParseQuantity(text)
		if err != nil {
			bad = append(bad, fmt.Errorf("annotation sidecar.istio.io/%s: %q is not a resource quantity", annotation, text))
			return
		}
		if *list == nil {
			*list = corev1.ResourceList{}
		}
		(*list)[name] = quantity
	}
	set(&out.Requests, corev1.ResourceCPU, "proxyCPU", "20m")
	set(&out.Requests, corev1.ResourceMemory, "proxyMemory", "64Mi")
	set(&out.Limits, corev1.ResourceCPU, "proxyCPULimit", "")
	set(&out.Limits, corev1.ResourceMemory, "proxyMemoryLimit", "")
	return out, errors.Join(bad...)
}
