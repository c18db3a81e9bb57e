package config

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	meshconfig "istio.io/api/mesh/v1alpha1"

	istioconfig "isthmus.dev/isthmus/config/istio"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
	"isthmus.dev/isthmus/test/kit/kindexample"
)

func TestEveryMeshConfigFieldHasAVerdict(t *testing.T) {
	paths := map[string]bool{}
	var visit func(path string, s schema)
	visit = func(path string, s schema) {
		for s.shape() == shapeList || s.shape() == shapeMap {
			s = s.elem()
		}
		if paths[path] = true; s.shape() == shapeObject && len(s.fields()) > 0 {
			for _, name := range s.fields() {
				below, _, _ := s.field(name)
				visit(join(path, name), below)
			}
			return
		}
		row, ok := istioconfig.MeshConfigFieldOf(path)
		switch applied := meshSettingsFields.of("spec."+path) == supported; {
		case !ok:
			t.Errorf("%s needs a row in config/istio", path)
		case applied != (row.Verdict == istioconfig.Applied):
			t.Errorf("%s has the verdict %q, but its being in the table of MeshSettings is %t", path, row.Verdict, applied)
		case !applied && row.Note == "":
			t.Errorf("%s needs a note", path)
		}
	}
	visit("", protoSchema{message: (&meshconfig.MeshConfig{}).ProtoReflect().Descriptor()})
	for _, row := range istioconfig.MeshConfigFields() {
		if !paths[row.Path] {
			t.Errorf("the row %s is a duplicate, or names no field of MeshConfig", row.Path)
		}
		delete(paths, row.Path)
	}
}

func listFindings(findings []mesh.Finding) string {
	var out []string
	for _, f := range findings {
		if f.Code != mesh.CodeClosed {
			out = append(out, fmt.Sprint(f.Level, " ", f.Code, " ", strings.TrimPrefix(f.Path, "spec.")))
		}
	}
	return strings.Join(out, "; ")
}

func TestMeshConfigIsJudgedByField(t *testing.T) {
	for spec, want := range map[string]string{
		"{enableAutoMtls: true, trustDomain: cluster.local}":                  "info ISM0151 enableAutoMtls",
		"{meshMTLS: {minProtocolVersion: TLSV1_3}}":                           "info ISM0151 meshMTLS.minProtocolVersion",
		"{defaultConfig: {proxyMetadata: {A: b}, tracing: {}}}":               "info ISM0151 defaultConfig.proxyMetadata",
		"{inboundTrafficPolicy: {mode: PASSTHROUGH}, discoverySelectors: []}": "info ISM0151 inboundTrafficPolicy.mode",
		"{inboundTrafficPolicy: {mode: LOCALHOST}}":                           "error ISM0102 inboundTrafficPolicy.mode",

		"{defaultConfig: {concurrency: 2, interceptionMode: TPROXY}}": "error ISM0102 defaultConfig.interceptionMode",

		"{defaultConfig: {holdApplicationUntilProxyStarts: [1]}}": "error ISM0104 spec",
		"{defaultConfig: {tracing: {sampling: 101}}}":             "error ISM0104 defaultConfig.tracing.sampling",
		"{extensionProviders: [{envoyExtAuthzGrpc: {port: x}}]}":  "error ISM0104 extensionProviders[0].envoyExtAuthzGrpc.port",
		"{extensionProviders: [{name: z, zipkin: {service: z.b, port: '9411'}}], defaultProviders: {tracing: [z]}}": "info ISM0151 " +
			"extensionProviders[0].zipkin.port; info ISM0151 extensionProviders[0].zipkin.service",
	} {
		if _, findings := Compile(storedObject(t, KindMeshSettings, "", spec)); listFindings(findings) != want {
			t.Errorf("%s: got %q, want %q", spec, listFindings(findings), want)
		}
	}
}

func TestManySkippedFieldsHideNoError(t *testing.T) {
	var providers []string
	for i := range 2 * maxOfObject {
		providers = append(providers, fmt.Sprintf("{name: p%d, datadog: {}}", i))
	}
	spec := "{extensionProviders: [" + strings.Join(providers, ", ") + "]"
	if _, findings := Compile(storedObject(t, KindMeshSettings, "", spec+"}")); HasError(findings) || len(findings) >= maxOfObject {
		t.Errorf("got %s, want a limited number of notes", listFindings(findings))
	}
	_, findings := Compile(storedObject(t, KindMeshSettings, "", spec+", tlsDefaults: {}}"))
	if listFindings(findings) != "error ISM0102 tlsDefaults" {
		t.Errorf("got %s, want the error", listFindings(findings))
	}
}

func TestMeshConfigIsApplied(t *testing.T) {
	value, findings := Compile(storedObject(t, KindMeshSettings, "", `{trustDomain: corp.example, trustDomainAliases: [old.example],
		extensionProviders: [{name: a, envoyExtAuthzGrpc: {service: a.example, port: "9000"}}],
		defaultConfig: {tracing: {sampling: "2.5", customTags: {a: {literal: {value: b}}, c: {environment: {name: D, defaultValue: e}}}}}}`))
	if len(findings) > 0 {
		t.Fatal(findings)
	}
	m := value.(*rule.Object).Mesh
	if !slices.Equal(m.Aliases, []string{"corp.example", "old.example"}) || m.Authorizer("a").Server.Port != 9000 {
		t.Errorf("got the aliases %v and the server %v", m.Aliases, m.Authorizer("a").Server)
	}
	own := &rule.Telemetry{Tracing: []rule.Tracing{{Sides: rule.Sides{Caller: true, Server: true}, Sampling: new(uint32(7))}}}
	for sampling, said := range map[uint32]rule.Said{250: {}, 7: {own}} {
		told := said.Told(m, nil)
		if *told.Sampling != sampling || fmt.Sprint(told.Caller.Tags, told.Server.Tags) != "[{a b } {c e D}] [{a b } {c e D}]" {
			t.Errorf("got sampling %d and %+v, want %d and both tags", *told.Sampling, told, sampling)
		}
	}
}

func TestListenerOptions(t *testing.T) {
	for option, want := range map[string]string{
		"example.com/profile": "info " + mesh.CodeNoEffect, "gateway.istio.io/tls-terminate-mode": "error ISM0102",
	} {
		o := storedObject(t, KindAPIGateway, "", "{gatewayClassName: isthmus, listeners: [{name: a, port: 443, protocol: HTTPS, "+
			"tls: {certificateRefs: [{name: a}], options: {"+option+": MUTUAL}}}]}")
		if _, findings := Compile(o); listFindings(findings) != want+" listeners[0].tls.options" {
			t.Errorf("%s: got %q, want %q", option, listFindings(findings), want)
		}
	}
}

// zeroValueSpec returns a kind's section zero.yaml in Istio's Go type.
func zeroValueSpec(t *testing.T, file *kindexample.File) proto.Message {
	t.Helper()
	var text json.RawMessage
	file.Decode(t, kindexample.Zero, &text)
	var packed anypb.Any
	if err := protojson.Unmarshal(text, &packed); err != nil {
		t.Fatalf("%s: %s: %v", file.Path, kindexample.Zero, err)
	}
	spec, err := packed.UnmarshalNew()
	if err != nil {
		t.Fatal(err)
	}
	return spec
}

func TestObjectsFromIstiosGoTypesAreAccepted(t *testing.T) {
	for _, k := range Kinds() {
		file := kindexample.Of(t, k.Name)
		if !strings.HasSuffix(k.Group, ".istio.io") && !file.Has(kindexample.Zero) {
			continue
		}
		spec, err := json.Marshal(zeroValueSpec(t, file)) // as Istio's client does
		if err != nil {
			t.Fatal(err)
		}
		value, findings := Compile(storedObject(t, k.Name, "", string(spec)))
		if HasError(findings) {
			t.Errorf("%s %s: %v", k.Name, spec, findings)
		}
		if o, _ := value.(*rule.Object); k.Name == KindSidecar && !*o.Scope.Closed || k.Name == KindMeshSettings && !o.Mesh.Closed {
			t.Errorf("%s %s does not mean REGISTRY_ONLY", k.Name, spec)
		}
	}
	value, findings := Compile(storedObject(t, KindSidecar, "", "{outboundTrafficPolicy: {}, egress: [{}]}"))
	if o, _ := value.(*rule.Object); !HasError(findings) || o == nil || !*o.Scope.Closed {
		t.Errorf("an invalid stored Sidecar loses REGISTRY_ONLY: %+v, %v", value, findings)
	}
}

func TestUnenforcedGuardsAreErrorsUntilWaived(t *testing.T) {
	const (
		filter = "apiVersion: networking.istio.io/v1alpha3, kind: EnvoyFilter, " +
			"spec: {configPatches: [{applyTo: HTTP_FILTER, match: {context: GATEWAY}, patch: {operation: MERGE, value: {name: %s}}}]}"
		policy = "apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, " +
			"spec: {action: %s, rules: [{}], targetRef: {kind: Service, name: a}}"
		waived = "isthmus.dev/waive-guard: 'true'"
	)
	for _, c := range []struct{ object, annotations, want string }{
		{fmt.Sprintf(filter, "login"), "", "error ISM0102 configPatches[0].patch.operation"},
		{fmt.Sprintf(filter, "login"), waived, "warning " + mesh.CodeSkipped + " kind"},
		{fmt.Sprintf(filter, "istio.stats"), "", "warning " + mesh.CodeSkipped + " kind"},
		{fmt.Sprintf(policy, "DENY"), "", "error ISM0150 targetRef"},
		{fmt.Sprintf(policy, "DENY"), waived, "warning ISM0124 targetRef"},
		{fmt.Sprintf(policy, "AUDIT"), "", "warning ISM0124 targetRef"},
	} {
		text := "{" + c.object + ", metadata: {name: a, annotations: {" + c.annotations + "}}}"
		if _, findings := Decode([]File{{Name: "a.yaml", Data: []byte(text)}}, "shop"); listFindings(findings) != c.want {
			t.Errorf("%s: got %q, want %q", text, listFindings(findings), c.want)
		}
	}
}
