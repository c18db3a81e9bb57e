package inject

import (
	"encoding/json"
	"net/netip"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// Probe is one of the application's, as the sidecar makes it in the place of the kubelet: see proxy.Probe, which reads it.
type Probe struct {
	HTTP    *httpProbe `json:"http,omitempty"`
	TCP     *tcpProbe  `json:"tcp,omitempty"`
	GRPC    *grpcProbe `json:"grpc,omitempty"`
	Seconds int32      `json:"seconds,omitempty"`
	// Hook marks a lifecycle hook.
	Hook bool `json:"hook,omitempty"`
}

type httpProbe struct {
	Host    string              `json:"host,omitempty"`
	Port    int32               `json:"port"`
	Path    string              `json:"path,omitempty"`
	TLS     bool                `json:"tls,omitempty"`
	HTTP2   bool                `json:"http2,omitempty"`
	Headers []corev1.HTTPHeader `json:"headers,omitempty"`
}

type tcpProbe struct {
	Host string `json:"host,omitempty"`
	Port int32  `json:"port"`
}

type grpcProbe struct {
	Port    int32  `json:"port"`
	Service string `json:"service,omitempty"`
	TLS     bool   `json:"tls,omitempty"`
}

const (
	// probesEnv passes the probes to the sidecar, which serves each at probesPath plus its name.
	probesEnv, probesPath = "ISTHMUS_PROBES", "/app-health/"
	rewriteProbers        = "sidecar.istio.io/rewriteAppHTTPProbers"
)

// handler is a probe or a lifecycle hook of a container.
type handler struct {
	corev1.ProbeHandler
	field   string // JSON pointer below the container
	name    string // in the sidecar's path
	seconds int32
	hook    bool
}

func handlersOf(c *corev1.Container) (out []handler) {
	probe := func(field, name string, p *corev1.Probe) {
		if p != nil {
			out = append(out, handler{ProbeHandler: p.ProbeHandler, field: field, name: name, seconds: p.TimeoutSeconds})
		}
	}
	hook := func(field, name string, h *corev1.LifecycleHandler) {
		if h != nil {
			out = append(out, handler{ProbeHandler: corev1.ProbeHandler{HTTPGet: h.HTTPGet}, field: field, name: name, hook: true})
		}
	}
	probe("livenessProbe", "livez", c.LivenessProbe)
	probe("readinessProbe", "readyz", c.ReadinessProbe)
	probe("startupProbe", "startupz", c.StartupProbe)
	if c.Lifecycle != nil {
		hook("lifecycle/postStart", "poststartz", c.Lifecycle.PostStart)
		hook("lifecycle/preStop", "prestopz", c.Lifecycle.PreStop)
	}
	return out
}

// rewriteHandlers points the containers' probes and HTTP hooks at the sidecar, and adds them to probes. Behind the redirect,
// every port would accept a TCP probe, and STRICT mTLS would reject the kubelet's requests.
func (p *patch) rewriteHandlers(r Request, probes map[string]Probe) error {
	if rewrite, err := boolOf(r.Pod.Annotations, rewriteProbers, true); !rewrite {
		return err
	}
	for at, c := range containers(r.Pod) {
		for _, h := range handlersOf(c) {
			probe, kind := h.probe(c)
			if kind == "" {
				continue
			}
			path := at + "/" + h.field
			if field := r.unknownBelow(path + "/" + kind); field != "" {
				p.warnf("container %s: %s is not rewritten, because the sidecar does not know %s.%s; under STRICT mTLS, exclude its port", c.Name, h.field, kind, field)
				continue
			}
			name := c.Name + "/" + h.name
			if h.hook && r.Nonce != "" {
				name += "/" + r.Nonce
			}
			probes[name] = probe
			if kind != "httpGet" {
				p.remove(path + "/" + kind)
			}
			p.set(path+"/httpGet", corev1.HTTPGetAction{Path: probesPath + name, Port: intstr.FromInt32(kubeletPort)})
		}
	}
	return nil
}

// probe converts a handler and names its field. kind is "" if the kubelet's request does not pass through the redirect.
func (h handler) probe(c *corev1.Container) (out Probe, kind string) {
	out.Seconds, out.Hook = h.seconds, h.hook
	var host string
	var port int32
	switch {
	case h.HTTPGet != nil:
		get := h.HTTPGet
		kind, host, port = "httpGet", get.Host, portOf(get.Port, c)
		out.HTTP = &httpProbe{
			Host: host, Port: port, Path: get.Path, TLS: strings.EqualFold(string(get.Scheme), "https"), Headers: get.HTTPHeaders,
			HTTP2: get.Protocol != nil && *get.Protocol == corev1.HTTPProtocolHTTP2,
		}
	case h.TCPSocket != nil:
		kind, host, port = "tcpSocket", h.TCPSocket.Host, portOf(h.TCPSocket.Port, c)
		out.TCP = &tcpProbe{Host: host, Port: port}
	case h.GRPC != nil:
		kind, port = "grpc", h.GRPC.Port
		out.GRPC = &grpcProbe{Port: port, TLS: h.GRPC.Mode != nil && *h.GRPC.Mode == corev1.GRPCProbeModeTLS}
		if h.GRPC.Service != nil {
			out.GRPC.Service = *h.GRPC.Service
		}
	}
	address, _ := netip.ParseAddr(host)
	if elsewhere := host != "" && host != "localhost" && !address.IsLoopback() && !address.IsUnspecified(); elsewhere || port <= 0 || port == kubeletPort {
		return Probe{}, ""
	}
	return out, kind
}

// original is the inverse of [handler.probe], except that a named port stays a number.
func (p Probe) original() (kind string, action any) {
	switch {
	case p.HTTP != nil:
		get := corev1.HTTPGetAction{Host: p.HTTP.Host, Port: intstr.FromInt32(p.HTTP.Port), Path: p.HTTP.Path, HTTPHeaders: p.HTTP.Headers}
		if p.HTTP.TLS {
			get.Scheme = corev1.URISchemeHTTPS
		}
		if p.HTTP.HTTP2 {
			get.Protocol = ref(corev1.HTTPProtocolHTTP2)
		}
		return "httpGet", get
	case p.TCP != nil:
		return "tcpSocket", corev1.TCPSocketAction{Host: p.TCP.Host, Port: intstr.FromInt32(p.TCP.Port)}
	case p.GRPC != nil:
		check := corev1.GRPCAction{Port: p.GRPC.Port, Service: &p.GRPC.Service}
		if p.GRPC.TLS {
			check.Mode = ref(corev1.GRPCProbeModeTLS)
		}
		return "grpc", check
	}
	return "", nil
}

// probesVariable encodes probes for the sidecar. The kubelet expands "$(" and "$$" in a value, so it contains no "$".
func probesVariable(probes map[string]Probe) (corev1.EnvVar, error) {
	text, err := json.Marshal(probes)
	return corev1.EnvVar{Name: probesEnv, Value: strings.ReplaceAll(string(text), "$", `\u0024`)}, err
}

// portOf is a port by number, or by its name in the container; 0: there is none, which the kubelet says itself.
func portOf(p intstr.IntOrString, c *corev1.Container) int32 {
	if p.Type == intstr.Int {
		return p.IntVal
	}
	for _, port := range c.Ports {
		if port.Name == p.StrVal {
			return port.ContainerPort
		}
	}
	return 0
}
