package analyze

import (
	"slices"
	"strings"
	"unicode"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// nameIndex has the names that a reference may have meant. Each map is by namespace.
type nameIndex struct {
	services   lazy[map[string]*nameList]
	objects    cache[string, map[string]*nameList] // by kind
	secrets    lazy[map[string]*nameList]
	secretHome lazy[map[string]string] // the first namespace that has a secret, by its name
	namespaces lazy[*nameList]
}

// nameList is a set of names in which to look for similar ones. A nil list is empty.
type nameList struct {
	sorted   []string
	reversed []string // each name backwards, sorted
}

// neighbours is how many names on each side of a word are compared with it.
const neighbours = 16

func newNameList(names []string) *nameList {
	slices.Sort(names)
	l := &nameList{sorted: slices.Compact(names)}
	for _, name := range l.sorted {
		l.reversed = append(l.reversed, reverse(name))
	}
	slices.Sort(l.reversed)
	return l
}

func nameLists(by map[string][]string) map[string]*nameList {
	out := make(map[string]*nameList, len(by))
	for key, names := range by {
		out[key] = newNameList(names)
	}
	return out
}

func reverse(s string) string {
	b := []byte(s)
	slices.Reverse(b)
	return string(b)
}

func (l *nameList) empty() bool { return l == nil || len(l.sorted) == 0 }

func (l *nameList) has(name string) bool {
	_, ok := slices.BinarySearch(l.sorted, name)
	return ok
}

// candidates returns the names that share the longest prefix or suffix with a word, sorted. A typo leaves one of the two intact.
func (l *nameList) candidates(word string) []string {
	if l.empty() {
		return nil
	}
	around := func(sorted []string, word string) []string {
		at, _ := slices.BinarySearch(sorted, word)
		return sorted[max(0, at-neighbours):min(len(sorted), at+neighbours)]
	}
	out := slices.Clone(around(l.sorted, word))
	for _, name := range around(l.reversed, reverse(word)) {
		out = append(out, reverse(name))
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// nearest returns the name that a word most likely means, or "".
func (l *nameList) nearest(word string) string {
	if like := hint.Nearest(word, l.candidates(word), 1); len(like) > 0 {
		return like[0]
	}
	return ""
}

// misspelt reports whether a word differs from a name by one letter or by two swapped ones. Names that differ only in digits, such
// as web-v1 and web-v2, are taken to be deliberate.
func (l *nameList) misspelt(word string) bool {
	letters := func(s string) string {
		return strings.Join(strings.FieldsFunc(s, unicode.IsDigit), "")
	}
	sorted := func(s string) []byte { return slices.Sorted(slices.Values([]byte(s))) }
	return slices.ContainsFunc(l.candidates(word), func(name string) bool {
		d := hint.Distance(word, name)
		return letters(word) != letters(name) && (d == 1 || d == 2 && slices.Equal(sorted(word), sorted(name)))
	})
}

// serviceNames returns the local and imported services of a namespace.
func (z *Analyzer) serviceNames(namespace string) *nameList {
	return z.names.services.get(func() map[string]*nameList {
		by := map[string][]string{}
		for name := range z.snapshot.Services.Keys() {
			by[name.Namespace] = append(by[name.Namespace], name.Name)
		}
		for name := range z.snapshot.Imports.Keys() {
			by[name.Namespace] = append(by[name.Namespace], name.Name)
		}
		return nameLists(by)
	})[namespace]
}

// objectNames returns the objects of a kind in a namespace.
func (z *Analyzer) objectNames(kind, namespace string) *nameList {
	return z.names.objects.get(kind, func() map[string]*nameList {
		by := map[string][]string{}
		for name := range z.snapshot.Objects.Keys() {
			if name.Kind == kind {
				by[name.Namespace] = append(by[name.Namespace], name.Name)
			}
		}
		return nameLists(by)
	})[namespace]
}

// objectAbsence is absence for a Gateway, a delegate or an exported Service.
func (z *Analyzer) objectAbsence(name mesh.ObjectName) mesh.Level {
	return z.absence(name.Namespace, name.Name, func() *nameList { return z.objectNames(name.Kind, name.Namespace) })
}

// secretNames returns the secrets that gateways can read.
func (z *Analyzer) secretNames() *nameList {
	return z.names.secrets.get(func() map[string]*nameList {
		by := map[string][]string{}
		for name := range z.snapshot.Credentials.Keys() {
			by[name.Namespace] = append(by[name.Namespace], name.Name)
		}
		return nameLists(by)
	})[mesh.SystemNamespace]
}

// secretHome returns a namespace that has a secret of the name, or "".
func (z *Analyzer) secretHome(name string) string {
	return z.names.secretHome.get(func() map[string]string {
		out := map[string]string{}
		for secret := range z.snapshot.Credentials.Keys() {
			if first, ok := out[secret.Name]; !ok || secret.Namespace < first {
				out[secret.Name] = secret.Namespace
			}
		}
		return out
	})[name]
}

// namespaceNames returns the namespaces that have a workload or a Service.
func (z *Analyzer) namespaceNames() *nameList {
	return z.names.namespaces.get(func() *nameList {
		var names []string
		for namespace := range z.workloadsByNamespace() {
			if namespace != "" {
				names = append(names, namespace)
			}
		}
		for name := range z.snapshot.Objects.Keys() {
			if name.Kind == config.KindService {
				names = append(names, name.Namespace)
			}
		}
		return newNameList(names)
	})
}

// abbreviated returns the Service that a host of the form NAME.NAMESPACE would mean in DNS, or nil.
func (z *Analyzer) abbreviated(h mesh.Host) *mesh.Service {
	name, namespace, ok := strings.Cut(string(h), ".")
	if !ok {
		return nil
	}
	return z.snapshot.Services.At(mesh.ServiceName{Namespace: namespace, Name: name})
}

// meant returns the fix for a host that does not exist.
func (z *Analyzer) meant(h mesh.Host) string {
	service, set, ok := mesh.ParseHost(h)
	if !ok {
		if s := z.abbreviated(h); s != nil {
			return "did you mean " + string(s.Name.LocalHost()) + "? (a name with a dot is not expanded to a service name)"
		}
		return "create a ServiceEntry for the host, or correct the name"
	}
	if set && z.snapshot.Services.At(service) != nil {
		return "export the service to create that name: isthmus service export " + service.Name + " -n " + service.Namespace
	}
	if !set && z.snapshot.Imports.At(service) != nil {
		return "the service is only imported here: use " + string(service.ClusterSetHost())
	}
	other := mesh.ServiceName{Namespace: service.Namespace, Name: z.serviceNames(service.Namespace).nearest(service.Name)}
	switch {
	case other.Name == "":
		return "create the Service, or correct the name"
	case set || z.snapshot.Services.At(other) == nil:
		return "did you mean " + string(other.ClusterSetHost()) + "?"
	}
	return "did you mean " + string(other.LocalHost()) + "?"
}
