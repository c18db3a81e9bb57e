// Package inject puts sidecars into the pods that files of Kubernetes' objects describe, as package webhook does when pods are made.
package inject

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v2"
	kubejson "k8s.io/apimachinery/pkg/util/json"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/controlplane/inject"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/textfile"
	"isthmus.dev/isthmus/internal/yamlstream"
)

// templates says where objects of a kind describe a pod.
var templates = map[string][]string{
	"Pod":         {},
	"Deployment":  {"spec", "template"},
	"StatefulSet": {"spec", "template"},
	"DaemonSet":   {"spec", "template"},
	"ReplicaSet":  {"spec", "template"},
	"Job":         {"spec", "template"},
	"CronJob":     {"spec", "jobTemplate", "spec", "template"},

	"ReplicationController": {"spec", "template"},
}

// Result is what became of one object that describes a pod.
type Result struct {
	Object string // Kind NAMESPACE/NAME
	// Left says why it is as it was; empty: it has a sidecar now.
	Left string
	// Warnings name the settings without effect, one on each line.
	Warnings string
}

// Inject puts sidecars into the pods that YAML or JSON documents describe. All others are in the output as they came, in UTF-8.
func Inject(documents []byte, c inject.Config) (out []byte, results []Result, err error) {
	return editAll(documents, c.Decide)
}

// An editor decides how a pod changes.
type editor func(inject.Request) (inject.Decision, error)

// editAll is Inject with any editor.
func editAll(documents []byte, edit editor) (out []byte, results []Result, err error) {
	n, reader := 0, &yamlstream.Reader{Lossy: !utf8.Valid(documents)}
	for document := range yamlstream.Split(textfile.Decode(documents)) {
		n++
		parts, isList := partsOf(document)
		for _, part := range parts {
			changed, of, err := one(reader, part, isList, edit)
			if err != nil {
				return nil, nil, fmt.Errorf("document %d: %w", n, err)
			}
			out, results = appendDocument(out, changed), append(results, of...)
		}
	}
	return out, results, nil
}

// partsOf returns the items of a List that is too large to parse at once, and any other document whole.
func partsOf(document yamlstream.Document) (parts []yamlstream.Document, isList bool) {
	if document.TooLarge() {
		var list struct{ Kind string }
		head, items, _ := document.Items(config.MaxInputObjects)
		if yamlstream.Unmarshal(head.Text, &list) == nil && list.Kind == "List" { // the items of other lists can lack their kind
			return items, true
		}
	}
	return []yamlstream.Document{document}, false
}

// appendDocument adds documents to a YAML stream, with one separator line before them unless they are the first.
func appendDocument(stream, document []byte) []byte {
	if rest, marked := bytes.CutPrefix(document, []byte("---")); marked && len(rest) > 0 && strings.IndexByte(" \t\n", rest[0]) >= 0 {
		document = bytes.TrimPrefix(bytes.TrimLeft(rest, " \t"), []byte("\n"))
	}
	if len(document) == 0 {
		return stream
	}
	if len(stream) > 0 {
		stream = append(stream, "---\n"...)
	}
	if stream = append(stream, document...); !bytes.HasSuffix(stream, []byte("\n")) {
		stream = append(stream, '\n')
	}
	return stream
}

// one is Inject of one document or item.
func one(reader *yamlstream.Reader, document yamlstream.Document, isItem bool, edit editor) ([]byte, []Result, error) {
	text, err := reader.JSON(document)
	if unreadable, ok := errors.AsType[*yamlstream.Error](err); ok {
		return nil, nil, hint.Wrap(unreadable, unreadable.Fix)
	} else if err != nil {
		return nil, nil, err
	}
	var object map[string]any
	if err := kubejson.Unmarshal(text, &object); err != nil {
		return nil, nil, fmt.Errorf("not a Kubernetes object: %w", err)
	}
	results, err := intoAll(object, edit)
	if err != nil {
		return nil, nil, err
	}
	// JSON is always converted: kubectl reads it as YAML when other documents precede it, and then rejects some of its escapes.
	if !document.JSON && !isItem && !slices.ContainsFunc(results, func(r Result) bool { return r.Left == "" }) {
		return document.Text, results, nil
	}
	// This is kubectl's conversion, except that kubectl reads the JSON with the slower YAML parser.
	var plain any
	if text, err = json.Marshal(object); err == nil {
		err = kubejson.Unmarshal(text, &plain)
	}
	if err != nil {
		return nil, nil, err
	}
	out, err := yaml.Marshal(plain)
	return out, results, err
}

// intoAll is into for an object or for every item of a list.
func intoAll(object map[string]any, edit editor) ([]Result, error) {
	kind, _ := object["kind"].(string)
	itemKind, isList := strings.CutSuffix(kind, "List")
	items, ok := object["items"].([]any)
	if !isList || !ok {
		r, err := into(object, edit)
		if r == nil {
			return nil, err
		}
		return []Result{*r}, err
	}
	var results []Result
	for _, each := range items {
		item, _ := each.(map[string]any)
		// An API server does not repeat the kind in the items of a list of one kind.
		if _, isWorkload := templates[itemKind]; isWorkload && item != nil && item["kind"] == nil {
			item["apiVersion"], item["kind"] = object["apiVersion"], itemKind
		}
		of, err := intoAll(item, edit)
		if err != nil {
			return nil, err
		}
		results = append(results, of...)
	}
	return results, nil
}

// into changes an object that describes a pod; the result is nil for any other.
func into(object map[string]any, edit editor) (*Result, error) {
	kind, _ := object["kind"].(string)
	path, known := templates[kind]
	// A group with a dot belongs to another project, whose kind only shares the name, like Volcano's Job.
	apiVersion, _ := object["apiVersion"].(string)
	if !known || strings.Contains(apiVersion, ".") {
		return nil, nil
	}
	meta, _ := object["metadata"].(map[string]any)
	name, _ := meta["name"].(string)
	namespace, _ := meta["namespace"].(string)
	if namespace != "" {
		name = namespace + "/" + name
	}
	if strings.ContainsFunc(name, unicode.IsControl) {
		name = strconv.Quote(name)
	}
	out := &Result{Object: kind + " " + name}
	template := object
	for _, field := range path {
		template, _ = template[field].(map[string]any)
	}
	text, err := json.Marshal(template)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", out.Object, err)
	}
	request, err := inject.ReadPod(text)
	if err != nil {
		return nil, fmt.Errorf("%s: read the pod template: %w", out.Object, err)
	}
	if len(request.Pod.Spec.Containers) == 0 {
		return nil, fmt.Errorf("%s: the pod has no containers", out.Object)
	}
	request.Namespace.Name = namespace
	decision, err := edit(request)
	if err != nil {
		return nil, hint.Wrap(fmt.Errorf("%s: %w", out.Object, err), hint.Of(err))
	}
	if out.Warnings = strings.Join(decision.Warnings, "\n"); len(decision.Patch) == 0 {
		out.Left = cmp.Or(decision.Skipped, inject.HasSidecar)
		return out, nil
	} else if decision.Skipped != "" {
		return nil, hint.Wrap(fmt.Errorf("%s has two proxies: %s", out.Object, decision.Skipped), "inject only one mesh's proxy into the original manifest")
	}
	changed, err := inject.Apply(text, decision.Patch)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", out.Object, err)
	}
	clear(template)
	for field, value := range changed {
		template[field] = value
	}
	return out, nil
}
