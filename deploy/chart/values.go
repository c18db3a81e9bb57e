package chart

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	yamlv3 "go.yaml.in/yaml/v3"

	"isthmus.dev/isthmus/internal/exit"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/textfile"
	"isthmus.dev/isthmus/internal/yamlstream"
)

// parseValues reads a values file as Helm does: each of its documents is merged over those before it.
func parseValues(raw []byte) (map[string]any, error) {
	values, reader := map[string]any{}, &yamlstream.Reader{MaxDepth: maxDepth, Lossy: !utf8.Valid(raw)}
	for document := range yamlstream.Split(textfile.Decode(raw)) {
		document.JSON = false // Helm reads JSON as YAML
		more, err := parseDocument(reader, document)
		if err != nil {
			return nil, err
		}
		Merge(values, more)
	}
	return values, nil
}

// parseDocument keeps the spelling of numeric image tags. Helm reads the tags 1.0 and 010 as 1 and 8, which no schema can detect.
func parseDocument(reader *yamlstream.Reader, document yamlstream.Document) (map[string]any, error) {
	var values map[string]any
	root, err := reader.Node(document)
	if unreadable, ok := errors.AsType[*yamlstream.Error](err); ok {
		return nil, hint.Wrap(unreadable, unreadable.Fix+"; docs/reference/helm-values.md lists the keys and their types")
	}
	if err := yamlstream.Unmarshal(document.Text, &values); err != nil {
		return nil, explainValues(root, err)
	}
	image, _ := values["image"].(map[string]any)
	if _, numeric := image["tag"].(float64); numeric {
		var spelt struct{ Image struct{ Tag string } }
		if err := root.Decode(&spelt); err == nil {
			image["tag"] = spelt.Image.Tag
		}
	}
	var spelt struct {
		Proxy struct{ Tags map[string]yamlv3.Node }
	}
	if tags := proxyTags(values); tags != nil && root.Decode(&spelt) == nil {
		for namespace, node := range spelt.Proxy.Tags {
			if _, numeric := tags[namespace].(float64); numeric {
				tags[namespace] = cmp.Or(node.Alias, &node).Value
			}
		}
	}
	return values, nil
}

// maxDepth limits the nesting of values, because the size of indented YAML grows with its square. A pod affinity needs 11 levels.
const maxDepth = 32

// proxyTags returns the value proxy.tags, or nil.
func proxyTags(values map[string]any) map[string]any {
	proxy, _ := values["proxy"].(map[string]any)
	tags, _ := proxy["tags"].(map[string]any)
	return tags
}

// violation matches a line of Helm's schema errors: the JSON pointer of a value, and what is wrong with it.
var violation = regexp.MustCompile(`(?m)^\s*- at '/?([^']*)': (.*)$`)

// invalidValues turns Helm's schema errors into one line that names keys as --set does.
func invalidValues(err error) error {
	var problems []string
	for _, match := range violation.FindAllStringSubmatch(err.Error(), -1) {
		key, problem := strings.NewReplacer("/", ".", "~1", "/", "~0", "~").Replace(match[1]), match[2]
		if problem == "validation failed" { // the lines below it have the reasons
			continue
		}
		if unknown, ok := strings.CutPrefix(problem, "additional properties "); ok {
			for name := range strings.SplitSeq(strings.TrimSuffix(unknown, " not allowed"), ", ") {
				problems = append(problems, strings.TrimPrefix(key+"."+strings.Trim(name, "'"), ".")+": unknown key")
			}
			continue
		}
		problems = append(problems, key+": "+strings.TrimSuffix(problem, ", <nil>"))
	}
	slices.Sort(problems)
	if len(problems) == 0 {
		problems = []string{strings.TrimSpace(err.Error())}
	}
	err = hint.Code(errors.New("invalid Helm values: "+strings.Join(problems, "; ")), exit.CodeUsage)
	return hint.Wrap(err, "docs/reference/helm-values.md lists the keys and their types")
}
