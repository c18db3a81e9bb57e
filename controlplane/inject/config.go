package inject

import (
	"encoding/json"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"isthmus.dev/isthmus/deploy/installation"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/ipstack"
)

// Config is what all sidecars of a cluster have in common. Lists are comma-separated strings, as in Istio's annotations,
// which keeps the struct comparable. The fields with JSON names come from the chart's _injection.tpl; see [Config.ReadSettings].
type Config struct {
	// Image has the proxy, PullPolicy says when it is fetched; empty: as Kubernetes does it.
	Image      string `json:"-"`
	PullPolicy string `json:"-"`
	// ControlPlane is HOST:PORT.
	ControlPlane string `json:"-"`
	// Drain is terminationDrainDuration for pods that do not set it; empty: the sidecar's default. See [ParseDrain].
	Drain string `json:"-"`
	// IPStack is the cluster's.
	IPStack ipstack.Stack `json:"-"`
	// OwnRelease is set if Image is known to be of this program's release, as in the webhook.
	OwnRelease bool `json:"-"` // until: 10, because a proxy of 0.8.0 renews with only its certificate

	// Tags replace the tag of Image in some namespaces. A pinned proxy exits at a flag that its release lacks, so pass new
	// settings to the injected containers as environment variables.
	Tags *installation.ProxyPins `json:"tags,omitempty"`
	// CNI reports that the CNI plugin installs the redirect, so the init container needs no privileges.
	CNI bool `json:"cni,omitempty"`
	// ImagePullSecrets are the Secrets, in the pod's namespace, with which Image is pulled.
	ImagePullSecrets string `json:"imagePullSecrets,omitempty"`
	// IgnoreIstioLabels reports that Istio's injection labels are meant for an Istio in the same cluster.
	IgnoreIstioLabels bool `json:"ignoreIstioLabels,omitempty"`
	// Resources apply to both injected containers; nil means the defaults.
	Resources *corev1.ResourceRequirements `json:"resources,omitempty"`
	// Concurrency is the number of Envoy's worker threads; nil leaves it to the proxy, and 0 derives it from the
	// CPU limit in the pod's spec.
	Concurrency *int `json:"concurrency,omitempty"`
	// LogLevel is Envoy's initial log level; empty means warning.
	LogLevel string `json:"logLevel,omitempty"`
	// NoMetricsMerge leaves the pods' Prometheus annotations unchanged.
	NoMetricsMerge bool `json:"noMetricsMerge,omitempty"`

	// The defaults of the traffic.sidecar.istio.io annotations. For the two pointers, nil means "*".
	IncludeIPRanges      *string `json:"includeIPRanges,omitempty"`
	ExcludeIPRanges      string  `json:"excludeIPRanges,omitempty"`
	IncludeOutboundPorts string  `json:"includeOutboundPorts,omitempty"`
	ExcludeOutboundPorts string  `json:"excludeOutboundPorts,omitempty"`
	IncludeInboundPorts  *string `json:"includeInboundPorts,omitempty"`
	ExcludeInboundPorts  string  `json:"excludeInboundPorts,omitempty"`
}

// in returns the configuration for a namespace, whose proxies may be pinned to another release.
func (c Config) in(namespace string) Config {
	image := c.Tags.Image(c.Image, namespace)
	c.Image, c.OwnRelease = image, c.OwnRelease && image == c.Image
	return c
}

// promises are the variables by which a proxy's container tells the control plane what the proxy does.
func (c Config) promises() []corev1.EnvVar {
	if !c.OwnRelease {
		return nil
	}
	return []corev1.EnvVar{{Name: mesh.RenewsByToken, Value: "true"}}
}

// ReadSettings sets the fields in the JSON of the control plane's flag --injection. It rejects invalid values, and ignores
// unknown fields, which a newer chart may write.
func (c *Config) ReadSettings(text string) error {
	if err := json.Unmarshal([]byte(text), c); err != nil {
		return fmt.Errorf("read the Helm values for sidecars: %w", err)
	}
	_, err := c.add(Request{Pod: &corev1.Pod{}}) // an invalid value would fail every pod
	return err
}
