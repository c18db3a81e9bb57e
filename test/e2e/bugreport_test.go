//go:build e2e

package e2e

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Every word that starts with "planted" is a secret.
const bugReportRules = `
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata:
  name: ratings
  namespace: shop
  annotations: {kubectl.kubernetes.io/last-applied-configuration: '{"x": "plantedannotation"}'}
spec:
  hosts: [ratings]
  http:
  - match: [{headers: {x-tenant: {exact: plantedmatch}}, queryParams: {code: {exact: plantedparameter}}}]
    headers: {request: {set: {x-upstream: plantedrequest}}, response: {add: {x-reply: plantedresponse}}}
    route: [{destination: {host: ratings}, headers: {request: {add: {x-backend: plantedbackend}}}}]
  - match: [{uri: {exact: /fixed}}]
    directResponse: {status: 200, body: {string: plantedbody}}
  - route: [{destination: {host: ratings}}]
---
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: tenant, namespace: shop}
spec:
  action: DENY
  rules:
  - to: [{operation: {ports: ["8080"]}}]
    when: [{key: "request.headers[x-blocked]", values: [plantedpolicy]}]
`

func TestBugReport(t *testing.T) {
	t.Parallel()
	d := up(t, "--clusters", "1")
	d.apply(t, "east", bugReportRules)
	secrets := []string{"planted", strings.TrimSpace(d.isthmus(t, "east", "cluster", "token", "create", "west"))}
	secrets = append(secrets, privateKeyLines(t, d.dir)...)
	proxy := strings.TrimPrefix(strings.Fields(d.isthmus(t, "east", "proxy", "status", "svc/ratings.shop", "-o", "name"))[0], "proxy/")
	eventually(t, time.Minute, func() string {
		if !strings.Contains(d.isthmus(t, "east", "proxy", "config", "all", proxy, "-o", "json"), "plantedpolicy") {
			return "Envoy does not have the policy"
		}
		return ""
	})
	if profile := d.isthmus(t, "east", "pprof", "goroutine", proxy, "--text"); !strings.Contains(profile, "isthmus/proxy.") {
		t.Errorf("the agent's profile lacks its goroutines:\n%s", tail(profile, 20))
	}

	check := func(state string, want map[string]string) {
		files := bugReportFiles(t, d)
		for name, part := range want {
			if !strings.Contains(files[name], part) {
				t.Errorf("%s: %s lacks %q; errors.txt:\n%s", state, name, part, files["errors.txt"])
			}
		}
		for name, content := range files {
			for _, secret := range secrets {
				encoded := base64.RawStdEncoding.EncodeToString([]byte(secret[:len(secret)/3*3]))
				if at := max(strings.Index(content, secret), strings.Index(content, encoded)); at >= 0 {
					t.Errorf("%s: %s contains a secret: %.300s", state, name, content[max(0, at-200):])
				}
			}
		}
		t.Logf("%s: %d files; errors.txt:\n%s", state, len(files), files["errors.txt"])
	}
	check("running", map[string]string{
		"east/check.txt": "registry", "east/resources.json": "x-upstream", "east/goroutines.txt": "controlplane/admin",
		"east/proxies/" + proxy + "/config.json": "x-blocked", "demo/east/controlplane.log": "level=",
	})
	d.fault(t, "kill", "east/controlplane")
	check("control plane down", map[string]string{
		"east/check.txt": "control-plane", "errors.txt": "east: no control plane responded", "demo/east/controlplane.log": "level=",
	})
}

// privateKeyLines returns the line with the secret part of each PEM private key below dir.
func privateKeyLines(t *testing.T, dir string) (lines []string) {
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() || strings.Contains(path, "etcd") {
			return nil // a running demo replaces its files
		}
		data, _ := os.ReadFile(path)
		for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
			if strings.HasSuffix(block.Type, "PRIVATE KEY") {
				lines = append(lines, base64.StdEncoding.EncodeToString(block.Bytes)[:64])
			}
		}
		return nil
	})
	if err != nil || len(lines) == 0 {
		t.Fatalf("found no private key in %s: %v", dir, err)
	}
	return lines
}

func bugReportFiles(t *testing.T, d *demo) map[string]string {
	t.Helper()
	r := run(t, "", "bug-report", "--dir", d.dir, "--proxies", "20", "--file", "-")
	zipped, err := gzip.NewReader(strings.NewReader(r.stdout))
	if r.code != 0 || err != nil {
		t.Fatalf("bug-report: exit %d, %v\n%s", r.code, err, r.stderr)
	}
	files, archive := map[string]string{}, tar.NewReader(zipped)
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files
		} else if err != nil {
			t.Fatal(err)
		}
		var content bytes.Buffer
		if _, err := content.ReadFrom(archive); err != nil {
			t.Fatal(err)
		}
		_, name, _ := strings.Cut(header.Name, "/")
		files[name] = content.String()
	}
}
