package scenario

import (
	"cmp"
	"crypto/ed25519"
	"encoding/base64"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/test/kit/loadgen"
)

type obj = map[string]any

// set returns o without its zero values.
func set(o obj) obj {
	maps.DeleteFunc(o, func(_ string, v any) bool {
		r := reflect.ValueOf(v)
		return !r.IsValid() || r.IsZero() || r.Kind() == reflect.Map && r.Len() == 0
	})
	return o
}

// when returns v, or its zero value if the condition is false.
func when[T any](condition bool, v T) (zero T) {
	if condition {
		return v
	}
	return zero
}

func list(v ...any) []any { return v }

func duration(ms int) string { return when(ms > 0, fmt.Sprintf("%dms", ms)) }

const (
	networking = "networking.istio.io/v1"
	security   = "security.istio.io/v1"
	gatewayAPI = "gateway.networking.k8s.io"
	mcs        = "multicluster.x-k8s.io"
	issuer     = "https://login.example"
)

// Object is one manifest.
type Object struct {
	APIVersion string `json:"apiVersion"`
	Kind       Kind   `json:"kind"`
	Metadata   obj    `json:"metadata"`
	Spec       obj    `json:"spec"`
}

func object(version string, kind Kind, namespace, name string, spec obj) Object {
	return Object{version, kind, obj{"name": name, "namespace": namespace}, set(spec)}
}

func (o Object) annotated(annotations obj) Object {
	if len(set(annotations)) > 0 {
		o.Metadata["annotations"] = annotations
	}
	return o
}

func (o Object) key() string {
	return fmt.Sprintln(o.APIVersion, o.Kind, o.Metadata["namespace"], o.Metadata["name"])
}

// Manifest returns objects as YAML documents.
func Manifest(objects []Object) string {
	var documents []string
	for _, o := range objects {
		text, err := yaml.Marshal(o)
		must(err)
		documents = append(documents, string(text))
	}
	return strings.Join(documents, "---\n")
}

// Objects returns all that a cluster holds in this state, apart from its pods.
func (s State) Objects(cluster string) []Object {
	var objects []Object
	for _, v := range s.Services {
		if !slices.Contains(v.Clusters, cluster) {
			continue
		}
		_, global := s.Stored(cluster, Rule{Kind: GlobalService, Namespace: v.Namespace, Service: v.Name})
		objects = append(objects, v.object().annotated(obj{"isthmus.dev/global": when(global, "true")}))
		if export, _ := s.Stored(cluster, Rule{Kind: ServiceExport, Namespace: v.Namespace, Service: v.Name}); !export.Withdrawn {
			to := obj{"isthmus.dev/export-to": strings.Join(export.To, ",")}
			objects = append(objects, object(mcs+"/v1beta1", ServiceExport, v.Namespace, v.Name, obj{}).annotated(to))
		}
	}
	for _, r := range s.Rules {
		if r.Cluster == cluster {
			objects = append(objects, s.render(r)...)
		}
	}
	return objects
}

// Diff returns the objects to apply and to delete in order to get from one list to another.
func Diff(from, to []Object) (changed, removed []Object) {
	changed = Filter(to, func(o Object) bool {
		return !slices.ContainsFunc(from, func(old Object) bool { return reflect.DeepEqual(old, o) })
	})
	removed = Filter(from, func(old Object) bool {
		return !slices.ContainsFunc(to, func(o Object) bool { return o.key() == old.key() })
	})
	return changed, removed
}

// Ports returns the ports of every service.
func Ports() []int {
	return []int{loadgen.HTTPPort, loadgen.GRPCPort, loadgen.TCPPort, loadgen.TLSPort}
}

func (s Service) portName(port int) string {
	if slices.Contains(s.Undeclared, port) {
		return fmt.Sprint("port-", port)
	}
	return map[int]string{loadgen.HTTPPort: "http", loadgen.GRPCPort: "grpc", loadgen.TCPPort: "tcp", loadgen.TLSPort: "tls"}[port]
}

func (s Service) object() Object {
	var ports []obj
	for _, p := range Ports() {
		ports = append(ports, obj{"name": s.portName(p), "port": p})
	}
	return object("v1", GlobalService, s.Namespace, s.Name, obj{"selector": obj{"app": s.Name}, "ports": ports})
}

func (s *Scenario) render(r Rule) []Object {
	one := func(version string, spec obj) []Object {
		return []Object{object(version, r.Kind, r.Namespace, r.Name(), spec)}
	}
	selector := when(r.Service != "", obj{"matchLabels": obj{"app": r.Service}})
	switch r.Kind {
	case VirtualService:
		return s.virtualService(r)
	case HTTPRoute, GRPCRoute, TLSRoute:
		return s.gatewayRoute(r)
	case DestinationRule:
		return []Object{s.destinationRule(r)}
	case AuthorizationPolicy:
		a := r.Access
		spec := obj{"selector": selector, "action": a.Action, "rules": list(a.rule())}
		spec["provider"] = when(a.Action == "CUSTOM", obj{"name": "absent"})
		return []Object{one(security, spec)[0].annotated(obj{"istio.io/dry-run": when(a.DryRun, "true")})}
	case PeerAuthentication:
		mode := obj{"mode": r.Mode}
		return one(security, obj{
			"selector": selector, "mtls": when(r.Port == 0, mode), "portLevelMtls": when(r.Port != 0, obj{strconv.Itoa(r.Port): mode}),
		})
	case RequestAuthentication:
		// Only a rule that copies claims holds for late requests too. No token has this one, so requests stay unchanged.
		copied := list(obj{"header": "x-team", "claim": "team"})
		return one(security, obj{"selector": selector, "jwtRules": list(obj{"issuer": issuer, "jwks": jwks(), "outputClaimToHeaders": copied})})
	case RateLimit:
		limit := obj{"requests": 100000, "per": list(obj{"header": UserHeader})}
		if r.Tight {
			limit = obj{"requests": 1, "unit": "HOUR", "match": obj{"headers": obj{MarkedHeader: "yes"}}}
		}
		return one("isthmus.dev/v1alpha1", obj{"selector": selector, "limits": list(limit)})
	case SidecarScope:
		return one(networking, obj{
			"egress":                list(obj{"hosts": list(cmp.Or(when(r.Tight, "./*"), "*/*"))}),
			"outboundTrafficPolicy": obj{"mode": "REGISTRY_ONLY"},
		})
	case ServiceEntry:
		v := s.Service(r.Service)
		var ports []obj
		for _, p := range Ports() {
			ports = append(ports, obj{"name": v.portName(p), "number": p})
		}
		return one(networking, obj{
			"hosts": list(v.Host(Entry)), "ports": ports, "resolution": "STATIC", "workloadSelector": obj{"labels": obj{"app": v.Name}},
		})
	case MeshSettings:
		return []Object{r.Mesh.object()}
	case Telemetry:
		return one("telemetry.istio.io/v1", obj{"selector": selector, "tracing": list(obj{"randomSamplingPercentage": 50})})
	}
	return nil // Objects renders the rest
}

func (s *Scenario) destinationRule(r Rule) Object {
	d := r.Destination
	subsets := []obj{{"name": "v1", "labels": obj{"version": "v1"}}, {"name": "v2", "labels": obj{"version": "v2"}}}
	for _, c := range s.ClusterNames() {
		subsets = append(subsets, obj{"name": c, "labels": obj{"topology.istio.io/cluster": c}})
	}
	balancer := obj{}
	switch d.Balancer {
	case HashHeader:
		balancer["consistentHash"] = obj{"httpHeaderName": UserHeader}
	case HashQuery:
		balancer["consistentHash"] = obj{"httpQueryParameterName": UserParameter}
	default:
		balancer["simple"] = d.Balancer
	}
	switch d.Locality {
	case "":
	case LocalityOff:
		balancer["localityLbSetting"] = obj{"enabled": false}
	case Distribute:
		balancer["localityLbSetting"] = obj{"distribute": list(obj{"from": "*", "to": obj{"*": 100}})}
	default:
		balancer["localityLbSetting"] = obj{"failoverPriority": list("topology.istio.io/cluster=" + d.Locality)}
	}
	outliers := obj{"consecutive5xxErrors": 3, "interval": "1s", "baseEjectionTime": "4s", "maxEjectionPercent": 100}
	return object(networking, r.Kind, r.Namespace, r.Name(), obj{
		"host": s.Service(r.Service).Host(r.By), "subsets": subsets,
		"trafficPolicy": set(obj{"loadBalancer": set(balancer), "connectionPool": d.Pool, "outlierDetection": when(d.Outliers, outliers)}),
	}).annotated(obj{
		"isthmus.dev/failover-threshold": when(d.Threshold > 0, strconv.Itoa(d.Threshold)),
		"isthmus.dev/spill-on-load":      when(d.SpillOnLoad, "true"),
		"isthmus.dev/boundary":           strings.Join(d.Boundary, ","),
	})
}

func (m Mesh) object() Object {
	spec := obj{"localityLbSetting": when(m.SpreadZones, obj{"enabled": false})}
	return object("isthmus.dev/v1alpha1", MeshSettings, System, "default", spec).annotated(obj{
		"isthmus.dev/boundary":           strings.Join(m.Boundary, ","),
		"isthmus.dev/failover-threshold": when(m.Threshold > 0, strconv.Itoa(m.Threshold)),
		"isthmus.dev/global":             when(m.Global, "true"),
		"isthmus.dev/lean":               when(m.Lean, "true"),
		"isthmus.dev/load-hosts":         when(m.LoadAll, "All"),
	})
}

func (a Access) rule() obj {
	principals, namespaces := "principals", "namespaces"
	if a.Not {
		principals, namespaces = "notPrincipals", "notNamespaces"
	}
	source := set(obj{
		principals: when(a.Principal != "", list(a.Principal)), namespaces: when(a.Namespace != "", list(a.Namespace)),
		"requestPrincipals": when(a.Token, list(issuer+"/ann")),
	})
	operation := set(obj{
		"paths": when(a.Match == ByPath, list(MarkedPath)), "methods": when(a.Match == ByMethod, list("POST")),
		"ports": when(a.Port != 0, list(strconv.Itoa(a.Port))),
	})
	return set(obj{
		"from": when(len(source) > 0, list(obj{"source": source})),
		"to":   when(len(operation) > 0, list(obj{"operation": operation})),
		"when": when(a.Match == ByHeader, list(obj{"key": "request.headers[" + MarkedHeader + "]", "values": list("yes")})),
	})
}

// key returns the fixed key that signs a kind of token.
func (t Token) key() ed25519.PrivateKey {
	return ed25519.NewKeyFromSeed(fmt.Appendf(nil, "%*s", ed25519.SeedSize, t))
}

func jwks() string {
	public := ValidToken.key()[ed25519.SeedSize:]
	return fmt.Sprintf(`{"keys":[{"kty":"OKP","crv":"Ed25519","alg":"EdDSA","x":%q}]}`, base64.RawURLEncoding.EncodeToString(public))
}

// JWT returns the token. RequestAuthentications know only the key of ValidToken.
func (t Token) JWT() string {
	encode := base64.RawURLEncoding.EncodeToString
	text := encode([]byte(`{"alg":"EdDSA","typ":"JWT"}`)) + "." + encode(fmt.Appendf(nil, `{"iss":%q,"sub":"ann","exp":4102444800}`, issuer))
	return text + "." + encode(ed25519.Sign(t.key(), []byte(text)))
}
