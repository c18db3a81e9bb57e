package bugreport

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/cli/kubelist"
	"isthmus.dev/isthmus/federation/join"
	"isthmus.dev/isthmus/trust/store"
)

// planter makes secrets and finds them again.
type planter struct {
	random  *rand.ChaCha8
	secrets map[string]string // by kind
}

func newPlanter() *planter {
	p := &planter{random: rand.NewChaCha8([32]byte{}), secrets: map[string]string{}}
	der := must(x509.MarshalPKCS8PrivateKey(must(ecdsa.GenerateKey(elliptic.P256(), p.random))))
	p.secrets["key"] = string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
	for kind, value := range map[string]string{
		"join": join.Prefix + p.encoded(90), "machine": "isthm1." + p.encoded(90), "proxy": p.encoded(70), "enrollment": p.encoded(32),
		"vault": "hvs." + p.encoded(18), "jwt": "eyJhbGciOiJSUzI1NiJ9." + p.encoded(40) + "." + p.encoded(64),
		"passphrase": store.NewPassphrase().Text, "session": "K7QWM2ZP4XNR6TB3YHC5VJDLFA",
	} {
		p.secrets[kind] = value
	}
	return p
}

func (p *planter) encoded(n int) string {
	raw := make([]byte, n)
	must(p.random.Read(raw))
	return base64.RawURLEncoding.EncodeToString(raw)
}

// plant replaces each <KIND> by a secret, <KIND.json> by its form in a JSON string and <KIND.64> by its base64 form.
// A new kind gets lower-case letters, so that only its place can give it away.
func (p *planter) plant(text string) string {
	return regexp.MustCompile(`<[a-z0-9.]+>`).ReplaceAllStringFunc(text, func(field string) string {
		kind, form, _ := strings.Cut(strings.Trim(field, "<>"), ".")
		if p.secrets[kind] == "" {
			for range 14 {
				p.secrets[kind] += string(rune('a' + p.random.Uint64()%26))
			}
		}
		switch secret := p.secrets[kind]; form {
		case "64":
			return base64.StdEncoding.EncodeToString([]byte(secret))
		case "json":
			return strings.Trim(string(must(json.Marshal(secret))), `"`)
		default:
			return secret
		}
	})
}

// findNone fails if a file has any 12 characters of a secret, or of its base64 form at any alignment.
func (p *planter) findNone(t *testing.T, files map[string]string) {
	t.Helper()
	const window = 12
	for kind, secret := range p.secrets {
		forms := []string{secret}
		for pad := range 3 {
			forms = append(forms, base64.StdEncoding.EncodeToString([]byte(strings.Repeat(" ", pad)+secret)))
		}
		for name, content := range files {
		search:
			for _, form := range forms {
				for i := 0; i+window <= len(form); i++ {
					if at := strings.Index(content, form[i:i+window]); at >= 0 {
						t.Errorf("%s contains the secret %q: %.120q", name, kind, content[max(0, at-40):])
						break search
					}
				}
			}
		}
	}
}

const plantedLog = `level=INFO msg="started" cluster=east trace=4bf92f3577b34da6a3ce929d0e0e4736 host=reviews.shop.svc.clusterset.local
level=WARN msg="read the secret: permission denied" path=/var/lib/isthmus/federation/documents
joining with <join> and <machine>, proxy <proxy>, enrollment <enrollment>, vault <vault>, client <jwt>, paper <passphrase>
<key>
{"msg":"loaded","pem":"<key.json>","copy":"<key.64>","join":"<join.64>","again":"<vault.64>","paper":"<passphrase.64>"}
open http://127.0.0.1:50750/login/<session> or http://127.0.0.1:50750/#token=<fragment>
level=ERROR err="Post \"https://user:<proxypassword>@proxy.example.com\"" password=<logfmt> body="{\"client_secret\":\"<nested>\"}"
Authorization: Basic <basic.64>
retrying with bearer <bearer>
"GET /api?signature=<query> HTTP/1.1" 200
'x-tenant', '<debugheader>'
the collector rejected <otel>, also as <otel.64>
`

const plantedResources = `{"items": [
{"kind": "VirtualService", "metadata": {"name": "reviews", "managedFields": [{"f": "<managed>"}], "annotations": {
  "kubectl.kubernetes.io/last-applied-configuration": "{\"x\":\"<applied>\"}", "example.com/note": "<annotation>",
  "proxy.istio.io/config": "proxyMetadata:\n  X: <proxyconfig>", "isthmus.dev/export-to": "west"}},
 "spec": {"http": [{"match": [{"headers": {"x-tenant": {"exact": "<match>"}}, "queryParams": {"key": {"exact": "<parameter>"}}}],
  "headers": {"request": {"set": {"authorization": "Bearer <set>", "key": "<namedkey>", "name": "<namedname>"}}},
  "directResponse": {"body": {"string": "<body>"}}}]},
 "status": {"message": "\"<set>\" has a percent sign"}},
{"kind": "HTTPRoute", "spec": {"rules": [{"filters": [{"requestHeaderModifier": {"add": [{"name": "x-added", "value": "<added>"}]}}]}]}},
{"kind": "AuthorizationPolicy", "spec": {"rules": [{"when": [{"key": "request.headers[x-tenant]", "values": ["<when>"]}]}]}},
{"kind": "RequestAuthentication", "spec": {"jwtRules": [{"issuer": "login.example.com", "jwks": "{\"keys\":[{\"k\":\"<jwks>\"}]}"}]}},
{"kind": "MeshSettings", "spec": {"extensionProviders": [{"includeAdditionalHeadersInCheck": {"x-caller": "<check>"}}]}}]}`

const plantedEnvoy = `{"configs": [{"route": {
 "match": {"headers": [
  {"name": "x-tenant", "string_match": {"exact": "<envoymatch>"}}, {"name": ":authority", "string_match": {"exact": "reviews.shop"}}]},
 "request_headers_to_add": [{"header": {"key": "x-added", "value": "<envoyadded>"}}],
 "rbac": {"header": {"name": "x-rbac", "string_match": {"prefix": "<rbac>"}}},
 "initial_metadata": [{"key": "x-otlp", "value": "<metadata>"}], "local_jwks": {"inline_string": "<envoyjwks>"},
 "private_key": {"inline_bytes": "<key.64>"}}}]}`

const plantedPod = `{"metadata": {"namespace": "%s", "name": "%s", "labels": {"app.kubernetes.io/name": "%s"},
  "annotations": {"example.com/key": "<podannotation>"}},
 "spec": {"containers": [{"name": "%s", "args": ["--unusual=<%s>"]}], "initContainers": [{"name": "isthmus-proxy",
  "args": ["--listen=:15012", "--token", "<flag>", "--root-key-command=sign -p <command>", "--join-token-secret=isthmus-join",
   "--injection={\"env\":{\"X\":\"<injection>\"}}"],
  "env": [{"name": "OTEL_EXPORTER_OTLP_HEADERS", "value": "authorization=Bearer <otel>"}, {"name": "OTHER", "value": "<env>"}]}]},
 "status": {"containerStatuses": [{"name": "%[4]s"}],
  "initContainerStatuses": [{"name": "isthmus-proxy", "lastState": {"terminated": {"message": "bad token <join>"}}}]}}`

const plantedValues = `profile: eks
federation: {joinTokenSecret: isthmus-join}
controlPlane:
  env: [{name: VAULT_TOKEN, value: <valuesenv>}]
  args: [--client-secret=<valuesarg>]
  podAnnotations: {example.com/license: <valuesannotation>}
rootCA: {signerCommand: "sign <signer>"}
extra: {password: <valuespassword>, pem: "<key.json>"} # <comment>
`

// apiServer serves a cluster with secrets everywhere, and returns a kubeconfig for it.
func apiServer(t *testing.T, p *planter) string {
	system := fmt.Sprintf(plantedPod, "isthmus-system", "controlplane-1", "isthmus", "controlplane", "join")
	injected := fmt.Sprintf(plantedPod, "shop", "web-1", "web", "app", "application")
	responses := map[string]string{
		"/isthmus-system/pods": p.plant(`{"items": [` + system + `]}`), "/v1/pods": p.plant(`{"items": [` + injected + `]}`),
		"/log": p.plant(plantedLog), "/v1beta1/virtualservices": p.plant(plantedResources),
		"/events":         p.plant(`{"items": [{"message": "cannot use <machine>"}]}`),
		"/isthmus-values": string(must(json.Marshal(map[string]any{"data": map[string]string{"values.yaml": p.plant(plantedValues)}}))),
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "secrets") || r.FormValue("container") == "app" || r.Method != http.MethodGet {
			t.Errorf("the report must not request %s %s", r.Method, r.URL)
		}
		for suffix, response := range responses {
			if strings.HasSuffix(r.URL.Path, suffix) {
				must(io.WriteString(w, response))
				return
			}
		}
		if strings.HasSuffix(r.URL.Path, "/nodes") {
			http.Error(w, `{"message": "nodes is forbidden"}`, http.StatusForbidden)
			return
		}
		http.NotFound(w, r)
	}))
	t.Cleanup(server.Close)
	return writeFile(t, t.TempDir(), "kubeconfig", p.plant(`{"current-context": "c", "users": [{"name": "u", "user": {"token": "<jwt>"}}],
		"clusters": [{"name": "c", "cluster": {"server": "`+server.URL+`"}}],
		"contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}]}`))
}

func writeFile(t *testing.T, dir, name, content string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

var usefulLog = []string{
	"trace=4bf92f3577b34da6a3ce929d0e0e4736 host=reviews.shop.svc.clusterset.local",
	`"read the secret: permission denied" path=/var/lib/isthmus/federation/documents`,
}

func TestKubernetesReportHasNoSecrets(t *testing.T) {
	p := newPlanter()
	kubeconfig := apiServer(t, p)
	always := map[string][]string{
		"kubernetes/values.yaml":                                         {"profile: eks", "joinTokenSecret: isthmus-join", "VAULT_TOKEN"},
		"kubernetes/pods/isthmus-system/controlplane-1/pod.json":         {"--listen=:15012", "OTEL_EXPORTER_OTLP_HEADERS"},
		"kubernetes/pods/isthmus-system/controlplane-1/controlplane.log": usefulLog,
		"kubernetes/pods/shop/web-1/isthmus-proxy.previous.log":          usefulLog,
		"errors.txt": {"nodes is forbidden"},
	}
	resources := []string{"x-tenant", "x-added", `"isthmus.dev/export-to": "west"`, "login.example.com"}

	files := collectFiles(t, Config{Kubernetes: kubelist.Raw, Run: commands(map[string]string{
		"version": running, "get all": p.plant(plantedResources), "config all": p.plant(plantedEnvoy), "events": p.plant(plantedLog),
		"proxy status": `{"items": [{"instance": "shop/web-1", "connected": true}]}`,
	})}, "--kubeconfig", kubeconfig)
	p.findNone(t, files)
	wantContents(t, files, always)
	wantContents(t, files, map[string][]string{
		"cluster/resources.json": resources, "cluster/proxies/shop/web-1/config.json": {"x-rbac", "x-added", "reviews.shop"},
	})

	files = collectFiles(t, Config{Kubernetes: kubelist.Raw, Run: commands(nil)}, "--kubeconfig", kubeconfig)
	p.findNone(t, files)
	wantContents(t, files, always)
	wantContents(t, files, map[string][]string{
		"kubernetes/resources/virtualservices.networking.istio.io.json": resources,
		"errors.txt": {"cluster: no control plane responded", "cluster/check.txt: exit code 69: connection refused"},
	})
}

func TestMachineReportHasNoSecrets(t *testing.T) {
	p := newPlanter()
	root := must(os.MkdirTemp("", "root")) // short, for the socket
	t.Cleanup(func() { _ = os.RemoveAll(root) })
	for name, content := range map[string]string{
		"etc/isthmus/controlplane.conf": "ISTHMUS_OPTIONS=\"--listen :15012 \\\n --root-key-command='sign -p <command>' --token <flag>\"\n" +
			"#OLD=<comment>\nOTEL_EXPORTER_OTLP_HEADERS=\"authorization=Bearer <otel>\"\nOTHER='first\n<continued>'\n",
		"etc/isthmus/sidecars/web.yaml":    "service: web # <yamlcomment>\napplicationMetricsPath: /metrics?key=<path>\n",
		"etc/isthmus/etcd.key":             "<opaquekey>",
		"etc/isthmus/dashboard.credential": "<credential>",
		"var/lib/isthmus-machine/web.json": `{"name": "<enrollmentfile>"}`,
		"var/lib/isthmus/ca/key.pem":       "<datadirectory>",
		"bin/journalctl":                   "#!/bin/sh\nprintf '%s' '" + strings.ReplaceAll(plantedLog, "'", `'\''`) + "<shell>'\n",
		"bin/nft": "#!/bin/sh\n[ $2 = tables ] && printf 'table ip other\\ntable ip isthmus_web\\n' " +
			"|| echo rules of $4\n",
	} {
		writeFile(t, root, name, p.plant(content))
	}
	t.Setenv("PATH", filepath.Join(root, "bin"))
	t.Setenv("VAULT_TOKEN", p.plant("<shell>"))
	socket := filepath.Join(filepath.Dir(writeFile(t, root, "run/isthmus-sidecar/web/proxy/web/lock", "")), "agent.sock")
	dump := p.plant(plantedEnvoy)
	mux := http.NewServeMux()
	mux.HandleFunc("/config_dump", func(w http.ResponseWriter, _ *http.Request) { must(io.WriteString(w, dump)) })
	agent, listener := &http.Server{Handler: mux, ReadHeaderTimeout: time.Minute}, must(net.Listen("unix", socket))
	go func() { _ = agent.Serve(listener) }()
	t.Cleanup(func() { _ = agent.Close() })

	files := collectFiles(t, Config{Root: root, Run: commands(nil)})
	p.findNone(t, files)
	wantContents(t, files, map[string][]string{
		"machine/config/controlplane.conf":     {"--listen :15012", "OTEL_EXPORTER_OTLP_HEADERS="},
		"machine/config/sidecars/web.yaml":     {"service: web"},
		"machine/logs/isthmus-sidecar@web.log": usefulLog,
		"machine/nftables.txt":                 {"table ip other", "rules of isthmus_web"},
		"machine/files.txt":                    {"etcd.key", "web.json"},
		"machine/proxies/web/config.json":      {"x-added"},
		"errors.txt":                           {"no control plane responded", "machine/units.txt: systemctl"},
	})
	if strings.Contains(files["machine/nftables.txt"], "rules of other") {
		t.Error("the report has the rules of another program's table")
	}
}
