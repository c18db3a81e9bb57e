//go:build e2e

package e2e

import "testing"

// TestDashboardInBrowser is the short form of TestDashboard: it logs in, finds the services' traffic, and opens every page.
func TestDashboardInBrowser(t *testing.T) { browse(t, []string{"--short"}, "tour") }
