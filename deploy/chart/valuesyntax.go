package chart

import (
	"fmt"

	yamlv3 "go.yaml.in/yaml/v3"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/yamlstream"
)

// explainValues replaces the error of Helm's parser with the line of the mistake and a fix, where it can find them.
func explainValues(root *yamlv3.Node, err error) error {
	if root.Kind != yamlv3.MappingNode {
		return hint.Wrap(fmt.Errorf("line %d: the values must be a mapping", root.Line), "write NAME: VALUE, with a space after the colon")
	}
	if line := templateLine(root); line > 0 {
		return hint.Wrap(fmt.Errorf("line %d: %s", line, yamlstream.Template), yamlstream.TemplateFix)
	}
	return err
}

// templateLine returns the first line with an unquoted {{ … }}, which YAML reads as a mapping whose key is a mapping, or 0.
func templateLine(n *yamlv3.Node) int {
	if n.Kind == yamlv3.MappingNode && len(n.Content) > 0 && n.Content[0].Kind == yamlv3.MappingNode {
		return n.Line
	}
	for _, child := range n.Content {
		if line := templateLine(child); line > 0 {
			return line
		}
	}
	return 0
}
