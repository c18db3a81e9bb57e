package main

import (
	"fmt"
	"os"
	"path/filepath"

	"sigs.k8s.io/yaml"
)

// helmLines lists the path of every value in the chart's values.yaml.
func helmLines(tree string) ([]string, error) {
	path := filepath.Join(tree, "deploy", "chart", "values.yaml")
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var values map[string]any
	if err := yaml.Unmarshal(text, &values); err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return valuePaths("helm ", values), nil
}

func valuePaths(prefix string, values map[string]any) (lines []string) {
	for key, value := range values {
		below, _ := value.(map[string]any)
		lines = append(append(lines, prefix+key), valuePaths(prefix+key+".", below)...)
	}
	return lines
}
