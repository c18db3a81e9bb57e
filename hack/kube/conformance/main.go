// Command conformance prints the images that the conformance suite of the Multi-Cluster Services API runs, as a container
// runtime names them. Its argument is the suite's source directory. This module's test is the suite itself, which
// TestMCSConformance in hack/kube/checks builds and runs.
package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/distribution/reference"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "conformance: error:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 1 {
		return errors.New("want the suite's source directory")
	}
	files, err := filepath.Glob(filepath.Join(args[0], "*.go"))
	if err != nil {
		return err
	}
	var names []string
	field := regexp.MustCompile(`\bImage:\s*"([^"]+)"`)
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		for _, match := range field.FindAllSubmatch(source, -1) {
			name, err := reference.ParseDockerRef(string(match[1]))
			if err != nil {
				return fmt.Errorf("image %q in %s: %w", match[1], file, err)
			}
			names = append(names, name.String())
		}
	}
	if len(names) == 0 {
		return fmt.Errorf("no Go file in %s names an image", args[0])
	}
	slices.Sort(names)
	_, err = fmt.Println(strings.Join(slices.Compact(names), "\n"))
	return err
}
