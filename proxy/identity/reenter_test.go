package identity

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"isthmus.dev/isthmus/mesh"
)

// A second test control plane has other keys, as a cluster has that lost its state and rejoined.
func TestRunningProxyEntersARebuiltCluster(t *testing.T) {
	for name, configure := range map[string]func(*issuing, *Source){
		"registered": func(s *issuing, source *Source) {
			source.cfg.Register = s.registering(filepath.Join(t.TempDir(), "state")).cfg.Register
		},
		"restarted with a token": func(s *issuing, source *Source) {
			var err error
			if source.spare, err = readToken(s.proxy(filepath.Join(t.TempDir(), "state"), true).cfg.Token); err != nil {
				t.Fatal(err)
			}
		},
		"pod": func(s *issuing, source *Source) {
			known, err := readToken(s.proxy(filepath.Join(t.TempDir(), "state"), true).cfg.Token)
			if err != nil {
				t.Fatal(err)
			}
			source.cfg.Projected = t.TempDir()
			files := map[string]string{mesh.AnchorsKey: string(known.AnchorPem), mesh.ControlPlaneKey: known.ControlPlane, projectedToken: "pod"}
			for name, text := range files {
				if err := os.WriteFile(filepath.Join(source.cfg.Projected, name), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			lost, rebuilt := newIssuing(t, "unix"), newIssuing(t, "unix")
			source := lost.proxy(filepath.Join(t.TempDir(), "state"), true)
			if err := source.Obtain(t.Context()); err != nil {
				t.Fatal(err)
			}
			if err := source.renewOnce(t.Context()); err != nil || len(source.otherCA) > 0 {
				t.Fatalf("its own control plane: %v; taken for another: %v", err, len(source.otherCA) > 0)
			}
			source.cfg.ControlPlane = rebuilt.at
			configure(rebuilt, source)
			if source.renewOnce(t.Context()) == nil {
				t.Fatal("the rebuilt cluster accepts the old certificate")
			}
			ctx, cancel := context.WithTimeout(t.Context(), 6*reenterEvery)
			ended := make(chan error)
			go func() { ended <- source.Run(ctx) }()
			select {
			case <-source.Rotated():
			case <-ctx.Done():
			}
			cancel()
			<-ended
			if err := source.renewOnce(t.Context()); err != nil {
				t.Errorf("the proxy is still locked out: %v", err)
			}
		})
	}
}
