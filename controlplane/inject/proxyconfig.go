package inject

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"isthmus.dev/isthmus/internal/yamlstream"
)

// Istio's annotations that tune the proxy. proxyConfig holds a ProxyConfig in YAML.
const (
	proxyConfig   = "proxy.istio.io/config"
	logLevel      = "sidecar.istio.io/logLevel"
	agentLogLevel = "sidecar.istio.io/agentLogLevel"
)

// maxConcurrency limits Envoy's worker threads.
const maxConcurrency = 256

// proxyFields are the fields of a ProxyConfig, by name as written.
type proxyFields map[string]json.RawMessage

func proxyFieldsOf(annotations map[string]string) (fields proxyFields, err error) {
	if annotations[proxyConfig] == "" {
		return nil, nil
	}
	if err := yamlstream.Unmarshal([]byte(annotations[proxyConfig]), &fields); err != nil {
		return nil, fmt.Errorf("annotation %s: %w", proxyConfig, err)
	}
	return fields, nil
}

// isField compares field names as Istio's decoder does, which accepts lowerCamelCase and snake_case.
func isField(written, name string) bool {
	return strings.EqualFold(strings.ReplaceAll(written, "_", ""), name)
}

// scalar returns a field's value without quotes, or "" if it is unset.
func (f proxyFields) scalar(name string) string {
	for _, written := range slices.Sorted(maps.Keys(f)) {
		if text := string(f[written]); isField(written, name) && text != "null" {
			return strings.Trim(text, `"`)
		}
	}
	return ""
}

// drainOf is the sidecar's argument for how long it waits for traffic at shutdown: the pod's setting, else the cluster's, else none.
func drainOf(annotations map[string]string, cluster string) ([]string, error) {
	fields, err := proxyFieldsOf(annotations)
	text := cmp.Or(fields.scalar("terminationDrainDuration"), cluster)
	if err != nil || text == "" {
		return nil, err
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

// proxyArgs returns the arguments of a sidecar or gateway for its drain duration, worker threads and log levels.
func (p *patch) proxyArgs(c Config, resources corev1.ResourceRequirements) ([]string, error) {
	annotations := p.pod.Annotations
	args, err := drainOf(annotations, c.Drain)
	if err != nil {
		return nil, err
	}
	threads, err := c.concurrency(annotations, resources)
	if threads > 0 {
		args = append(args, fmt.Sprintf("--concurrency=%d", threads))
	}
	if level := cmp.Or(annotations[logLevel], c.LogLevel); slices.Contains(envoyLevels, strings.ToLower(level)) {
		args = append(args, "--envoy-log-level="+strings.ToLower(level))
	} else if level != "" {
		source := "Helm value proxy.logLevel"
		if annotations[logLevel] != "" {
			source = "annotation " + logLevel
		}
		err = errors.Join(err, fmt.Errorf("%s: %q is not one of %s", source, level, strings.Join(envoyLevels, ", ")))
	}
	if level := strings.TrimPrefix(annotations[agentLogLevel], "default:"); slices.Contains([]string{"debug", "info", "warn", "error"}, level) {
		args = append(args, "--log-level="+level)
	} else if level != "" {
		p.warnf("annotation %s has no effect, because its value is not debug, info, warn or error", agentLogLevel)
	}
	return args, err
}

var envoyLevels = []string{"trace", "debug", "info", "warning", "warn", "error", "critical", "off"}

// concurrency returns the number of worker threads. A setting of 0 means one for each CPU of the limit.
// Without a setting it returns 0, and the proxy derives the number from its cgroup.
func (c Config) concurrency(annotations map[string]string, resources corev1.ResourceRequirements) (int, error) {
	fields, err := proxyFieldsOf(annotations)
	text, source := fields.scalar("concurrency"), "annotation "+proxyConfig+": concurrency"
	if text == "" && c.Concurrency != nil {
		text, source = strconv.Itoa(*c.Concurrency), "Helm value proxy.concurrency"
	}
	if err != nil || text == "" {
		return 0, err
	}
	threads, err := strconv.Atoi(text)
	if err != nil || threads < 0 || threads > maxConcurrency {
		return 0, fmt.Errorf("%s %s is not a number from 0 to %d", source, text, maxConcurrency)
	}
	if threads == 0 {
		threads = int(min(resources.Limits.Cpu().Value(), maxConcurrency)) // Value rounds up
	}
	return max(threads, 1), nil
}

// warnOfProxyFields names the fields of the pod's ProxyConfig that have no effect.
func (p *patch) warnOfProxyFields() {
	fields, _ := proxyFieldsOf(p.pod.Annotations) // proxyArgs reports the error
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		var metadata map[string]any
		switch {
		case isField(name, "terminationDrainDuration"), isField(name, "concurrency"):
		case isField(name, "holdApplicationUntilProxyStarts") && fields.scalar("holdApplicationUntilProxyStarts") == "true":
		case isField(name, "proxyMetadata") && json.Unmarshal(fields[name], &metadata) == nil:
			for _, key := range slices.Sorted(maps.Keys(metadata)) {
				if always := key == "ISTIO_META_DNS_CAPTURE" || key == "ISTIO_META_DNS_AUTO_ALLOCATE"; !always || fmt.Sprint(metadata[key]) != "true" {
					p.warnf("annotation %s: %s.%s has no effect in Isthmus", proxyConfig, name, key)
				}
			}
		case isField(name, "gatewayTopology") && json.Unmarshal(fields[name], &metadata) == nil:
			for _, key := range slices.Sorted(maps.Keys(metadata)) {
				if !isField(key, "proxyProtocol") {
					p.warnf("annotation %s: %s.%s has no effect in Isthmus; set it in MeshSettings", proxyConfig, name, key)
				}
			}
		default:
			p.warnf("annotation %s: %s has no effect in Isthmus", proxyConfig, name)
		}
	}
}
