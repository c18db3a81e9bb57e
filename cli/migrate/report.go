package migrate

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh"
)

// Root describes a certificate in the trustIstio of the printed MeshSettings.
type Root struct {
	Source  string `json:"source"`
	Subject string `json:"subject"`
	// SHA256 is the fingerprint, as openssl x509 -fingerprint -sha256 prints it.
	SHA256 string `json:"sha256"`
}

func (r Root) String() string {
	return fmt.Sprintf("%q from %s, SHA-256 %s", r.Subject, r.Source, r.SHA256)
}

// trustedRoots describes the roots that a spec trusts.
func (p *planner) trustedRoots(spec fields) []Root {
	out, source := []Root{}, settingsID
	if len(p.roots) > 0 && len(p.revisions) > 0 {
		source = strings.TrimSuffix(p.in.Root.ID()+" in "+p.in.Root.File, " in ")
	}
	if compiled, _ := compile(spec); compiled.Istio != nil {
		for _, c := range compiled.Istio.Certificates() {
			out = append(out, Root{source, c.Subject.String(), strings.ReplaceAll(fmt.Sprintf("% X", sha256.Sum256(c.Raw)), " ", ":")})
		}
	}
	return out
}

// settingsFindings returns the findings that accompany the MeshSettings or, if there is none, say why.
func (p *planner) settingsFindings() []mesh.Finding {
	if len(p.Unreliable) > 0 {
		ignored := slices.DeleteFunc(slices.Clone(p.Problems), func(f mesh.Finding) bool { return f.Code != codeNamespace })
		return append(ignored, p.Unreliable...)
	}
	out := slices.Clone(p.Warnings)
	for _, f := range p.Blockers {
		if f.Fix == applySettings || slices.Contains(p.Gaps, f) {
			f.Level, f.Fix = mesh.LevelInfo, "the printed MeshSettings corrects this"
		} else if slices.Contains(p.awaited, f) {
			f.Level, f.Fix = mesh.LevelInfo, "a later step of isthmus migrate corrects this"
		}
		out = append(out, f)
	}
	for _, n := range p.Namespaces {
		out = append(out, n.Blockers...)
	}
	return out
}
