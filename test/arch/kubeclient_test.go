package arch_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// kubeClientMethods may only fall.
const kubeClientMethods = 141

func TestKubeClientGetsNoNewMethods(t *testing.T) {
	files, err := filepath.Glob(filepath.Join(root, "discovery/kube/*.go"))
	if err != nil {
		t.Fatal(err)
	}
	method, found := regexp.MustCompile(`(?m)^func \((\w+ )?\*?Client\) `), 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(file, "_test.go") {
			found += len(method.FindAll(text, -1))
		}
	}
	if found != kubeClientMethods {
		t.Errorf("kube.Client has %d methods, want %d: put new Kubernetes code in an internal package, or lower the constant after a removal",
			found, kubeClientMethods)
	}
}
