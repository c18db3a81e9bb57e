package settings

import (
	"fmt"
	"slices"
	"strings"

	"isthmus.dev/isthmus/internal/hint"
)

// Mistake describes a key that seems meant for Isthmus and has no effect.
type Mistake struct {
	Meant        *Setting // nil if the key resembles none
	Problem, Fix string   // Problem continues a sentence that starts with the key
}

// Check returns what is wrong with a label or annotation on a kind. It returns nil for a correct key, and for another project's.
func Check(kind, key string, label bool) *Mistake {
	s, ours := meant(kind, key, label)
	if s == Export && kind == "ServiceExport" { // there it can only be a slip for the restriction
		s = ExportTo
	}
	switch {
	case s == nil && ours:
		return &Mistake{Problem: "is unknown and has no effect", Fix: "remove it, or use a key from docs/reference/ports.md"}
	case s == nil || s.Internal:
		return nil
	}
	placed := slices.Contains(s.On, kind) || slices.Contains(s.CopiedTo, kind)
	if label {
		placed = slices.Contains(s.LabelOn, kind)
	}
	switch {
	case placed && key == s.Key:
		return nil
	case placed:
		return &Mistake{s, "is unknown and has no effect", fmt.Sprintf("did you mean %s?", s.Key)}
	case s.Key == "":
		return &Mistake{s, "has no effect", "set " + s.Name() + " in MeshSettings"}
	case s.LabelOn != nil:
		return &Mistake{s, "has no effect on a " + kind, "set " + s.Key + " as a label on a " + either(s.LabelOn)}
	}
	return &Mistake{s, "has no effect on a " + kind, "set " + s.Key + " as an annotation on a " + either(s.On)}
}

// CheckWithoutExport returns the mistake in an annotation of a Namespace that lacks [Export], or nil.
func CheckWithoutExport(key string) *Mistake {
	for _, s := range []*Setting{ExportTo, RequireSidecar} {
		if key == s.Key {
			return &Mistake{s, "has no effect on a Namespace without " + Export.Key, "set " + key + " as an annotation on a ServiceExport"}
		}
	}
	return nil
}

// HasOurPrefix reports whether a key starts with our domain, or a misspelling of it. Any other key may be the user's own.
func HasOurPrefix(key string) bool {
	domain, _, _ := strings.Cut(strings.ToLower(key[:min(len(key), maxKey)]), "/")
	return slices.ContainsFunc(words(domain), func(w string) bool { return len(w) > 4 && isProject(w) })
}

// maxKey is Kubernetes' limit on the length of a key. It bounds the cost of comparisons.
const maxKey = 253 + 1 + 63

// meant returns the setting that a key is or resembles, if any, and whether the key is in our domain.
func meant(kind, key string, label bool) (best *Setting, ours bool) {
	if i := slices.IndexFunc(table, func(s *Setting) bool { return s.Key == key }); i >= 0 && key != "" {
		return table[i], true
	}
	key = strings.ToLower(key[:min(len(key), maxKey)])
	domain, name, qualified := strings.Cut(key, "/")
	if !qualified {
		name = key
	}
	name = strings.Join(words(name), "")
	if !HasOurPrefix(key) {
		// Without a domain, or in that of an API that we implement, only a restriction's own name in its own place counts.
		if !label && (!qualified || strings.HasSuffix("."+domain, ".istio.io") || domain == "multicluster.x-k8s.io") {
			for _, s := range table {
				if s.Restricts && slices.Contains(s.On, kind) && name == strings.Join(s.words(), "") {
					return s, false
				}
			}
		}
		return nil, false
	}
	limit := (len(name) + 1) / 3
	least := limit + 1
	for _, s := range table {
		d := hint.Distance(name, strings.Join(s.words(), ""))
		if !slices.ContainsFunc(s.words(), func(w string) bool { return !strings.Contains(name, w) }) {
			d = min(d, limit) // export-to-clusters, sidecar-required
		}
		if d < least && !s.Internal {
			best, least = s, d
		}
	}
	return best, domain == "isthmus.dev"
}

func isProject(word string) bool {
	return strings.HasPrefix(word, "isthmus") || hint.Distance(word, "isthmus") <= 2
}

func (s *Setting) words() []string {
	name := s.Name()
	return words(strings.ToLower(name[strings.LastIndexAny(name, "/.")+1:]))
}

func words(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') })
}
