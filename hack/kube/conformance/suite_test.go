package main

import (
	"testing"

	"sigs.k8s.io/mcs-api/conformance"
)

// TestSuite needs the flags -kubeconfig and -contexts, and writes report.yaml to the working directory.
func TestSuite(t *testing.T) { conformance.TestConformance(t) }
