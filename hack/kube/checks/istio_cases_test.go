package checks

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// istioData has the cases, and a README with their syntax.
const istioData = "testdata/istio"

type istioCase struct {
	About      string
	MeshConfig map[string]any
	Calls      []string

	name    string
	objects []string
}

func readIstioCases(t *testing.T) (cases []istioCase) {
	files, err := filepath.Glob(filepath.Join(istioData, "cases", "*.yaml"))
	if err != nil || len(files) == 0 {
		t.Fatalf("found %d cases: %v", len(files), err)
	}
	for _, file := range files {
		documents := readDocuments(t, file)
		c := istioCase{name: strings.TrimSuffix(filepath.Base(file), ".yaml"), objects: documents[1:]}
		if err := yaml.UnmarshalStrict([]byte(documents[0]), &c); err != nil || len(c.Calls) == 0 {
			t.Fatalf("%s has %d calls: %v", file, len(c.Calls), err)
		}
		cases = append(cases, c)
	}
	return cases
}

func readDocuments(t *testing.T, file string) []string {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n---\n")
}

// String returns the case as a file.
func (c istioCase) String() string {
	head, _ := yaml.Marshal(map[string]any{"about": c.About, "meshConfig": c.MeshConfig, "calls": c.Calls})
	return strings.Join(append([]string{strings.TrimSpace(string(head))}, c.objects...), "\n---\n")
}

// cutRow returns a call without the row of the list of differences that it names.
func cutRow(line string) (call, row string) {
	call, row, _ = strings.Cut(line, " differs=")
	return call, row
}

// probeCall is a line of a case. Its exported fields are the probe's input.
type probeCall struct {
	Method, URL, Round, Via, SNI string
	Headers                      http.Header
	Certificate                  []byte

	from   string
	see    []string
	sticky bool
}

var probeOption = regexp.MustCompile(`^(via|sni|cert|jwt|see|differs)=(.+)$`)

func (o *outside) parseCall(t *testing.T, line string) probeCall {
	words := strings.Fields(line)
	c := probeCall{from: words[0], Method: http.MethodGet, Headers: http.Header{}}
	for _, word := range words[1:] {
		option := probeOption.FindStringSubmatch(word)
		name, value, isHeader := strings.Cut(word, ":")
		switch {
		case c.URL == "" && isHeader:
			c.URL = word
		case c.URL == "":
			c.Method = word
		case word == "sticky":
			c.sticky = true
		case option == nil && isHeader:
			c.Headers.Add(name, value)
		case option == nil:
			t.Fatalf("unknown word %q in the call %q", word, line)
		case option[1] == "via":
			c.Via = option[2]
		case option[1] == "sni":
			c.SNI = option[2]
		case option[1] == "cert":
			c.Certificate = slices.Concat(o.pairs[option[2]].Cert, o.pairs[option[2]].Key)
		case option[1] == "jwt":
			c.Headers.Set("Authorization", "Bearer "+option[2])
		case option[1] == "see":
			c.see = strings.Split(option[2], ",")
		}
	}
	return c
}

// unseen are the facts that are compared only if a call lists them: framing, error texts, and the proxies' own headers.
var unseen = regexp.MustCompile(`^(body|[<>](content-length|connection|transfer-encoding)|<(date|server|content-type|grpc-message)|` +
	`<x-envoy-(upstream-service-time|decorator-operation)|>(x-envoy-(attempt-count|internal|external-address|decorator-operation|` +
	`expected-rq-timeout-ms)|x-request-id|traceparent|tracestate|x-b3-.*|x-client-trace-id|x-isthmus-peer|x-forwarded-client-cert))$`)

var (
	clientIdentity = regexp.MustCompile(`.*URI=spiffe://[^/]+/ns/([^/]+)/sa/([^;,]+)[^,]*$`)
	randomText     = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f-]{27}|[0-9a-f]{14,}`)
)

// outcome puts what the probe saw into one line.
func (c probeCall) outcome(facts map[string]string) string {
	if id := clientIdentity.FindStringSubmatch(facts[">x-forwarded-client-cert"]); id != nil {
		facts["mtls"] = id[1] + "/" + id[2]
	}
	if _, reason, present := strings.Cut(facts["<www-authenticate"], `", `); present {
		facts["<www-authenticate"] = reason // the realm before it repeats the URL
	}
	if strings.HasSuffix(c.URL, "/healthz/ready") && facts["<vary"] == "Accept-Encoding" {
		delete(facts, "<vary") // Istio's agent can compress its responses, and ours need not
	}
	maps.DeleteFunc(facts, func(key, value string) bool {
		return unseen.MatchString(key) && !slices.Contains(c.see, key) || key == "proto" && value == "HTTP/1.1"
	})
	line := facts["status"]
	delete(facts, "status")
	for _, key := range append([]string{"pod", "mtls", "host", "path"}, slices.Sorted(maps.Keys(facts))...) {
		if value, present := facts[key]; present {
			line += fmt.Sprintf(" %s=%s", key, value)
			delete(facts, key)
		}
	}
	return line
}

// istioAnswers are Istio's answers to the calls of each case.
type istioAnswers struct {
	Version string
	Cases   map[string]map[string]string
}

const answersFile = istioData + "/answers.yaml"

func readAnswers(t *testing.T) istioAnswers {
	stored := istioAnswers{Cases: map[string]map[string]string{}}
	if err := yaml.UnmarshalStrict([]byte(readDocuments(t, answersFile)[0]), &stored); err != nil {
		t.Fatal(err)
	}
	return stored
}

func (a istioAnswers) of(c istioCase) (answers []string) {
	for _, line := range c.Calls {
		call, _ := cutRow(line)
		answers = append(answers, a.Cases[c.name][call])
	}
	return answers
}

func (a istioAnswers) set(c istioCase, answers []string) {
	a.Cases[c.name] = map[string]string{}
	for i, line := range c.Calls {
		call, _ := cutRow(line)
		a.Cases[c.name][call] = answers[i]
	}
}

func (a istioAnswers) write(t *testing.T, cases []istioCase) {
	text := fmt.Appendf(nil, "# Generated: see README.md. Istio ran with stock Envoy, not its own build.\nversion: %q\ncases:\n", a.Version)
	for _, c := range cases {
		text = fmt.Appendf(text, "  %s:\n", c.name)
		for i, answer := range a.of(c) {
			call, _ := cutRow(c.Calls[i])
			text = fmt.Appendf(text, "    %q:\n      %q\n", call, answer)
		}
	}
	if err := os.WriteFile(answersFile, text, 0o644); err != nil {
		t.Error(err)
	}
}
