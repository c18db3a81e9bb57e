// Package corefile reads CoreDNS's configuration, and adds and removes the server block for the zone clusterset.local.
// It edits the text, so a removal restores the original bytes.
package corefile

import (
	"errors"
	"regexp"
	"slices"
	"strings"
)

// Zone is the DNS zone of Multi-Cluster Services.
const Zone = "clusterset.local"

// The comments around the added block. Later releases must find them, so they never change.
const (
	Begin = "# BEGIN isthmus: removed by isthmus uninstall"
	End   = "# END isthmus"
)

// Corefile is a parsed configuration. The zero value is an empty one.
type Corefile struct{ top []directive }

// Parse reads a Corefile, or a file that one imports. It does not follow imports.
func Parse(text string) (Corefile, error) {
	top, err := parse(text)
	return Corefile{top}, err
}

// ServesZone reports whether a server block, a multicluster option or a forward plugin names the zone.
func (c Corefile) ServesZone() bool {
	names := func(d directive) bool {
		return slices.ContainsFunc(d.words, func(w string) bool { zone, _ := splitAddress(w); return zone == Zone })
	}
	return slices.ContainsFunc(c.top, names) || anywhere(c.top, func(d directive) bool {
		return (d.words[0] == "multicluster" || d.words[0] == "forward") && names(d)
	})
}

// Reloads reports whether CoreDNS notices changes of the file.
func (c Corefile) Reloads() bool {
	// Only directly in a server block: the hosts and file plugins have an option of the same name.
	return slices.ContainsFunc(c.top, func(server directive) bool { return len(named(server.block, "reload")) > 0 })
}

// ImportsCustomServers reports whether the file imports the keys *.server of the ConfigMap coredns-custom, as on k3s and AKS.
func (c Corefile) ImportsCustomServers() bool {
	return slices.ContainsFunc(named(c.top, "import"), func(d directive) bool {
		return strings.HasSuffix(strings.Trim(d.words[len(d.words)-1], `"`), "custom/*.server")
	})
}

// Block returns the server block for the zone. It listens where the block with the kubernetes plugin does, and exposes the same
// namespaces of the same API server. If there is no such block, found is false and the result has CoreDNS's defaults.
//
// The block has no cache, which would hide a new import from clients that queried its name too early.
func (c Corefile) Block() (text string, found bool) {
	address := Zone
	var listen, options []directive
	for _, server := range c.top {
		if plugin := named(server.block, "kubernetes"); len(plugin) > 0 && server.words[0][0] != '(' {
			_, port := splitAddress(server.words[0])
			address, listen, found = Zone+port, named(server.block, "bind"), true
			options = named(plugin[0].block, "endpoint", "tls", "kubeconfig", "namespaces", "namespace_labels")
			break
		}
	}
	plugin := directive{[]string{"kubernetes", Zone}, append(options, directive{words: []string{"multicluster", Zone}})}
	return directive{[]string{address}, append(listen, directive{words: []string{"errors"}}, plugin)}.format(""), found
}

// Add appends a block between the markers. It follows the text's line endings, and ends with one only if the text does.
func Add(text, block string) string {
	added := Begin + "\n" + block + End + "\n"
	if text != "" && !strings.HasSuffix(text, "\n") {
		added = "\n" + strings.TrimSuffix(added, "\n")
	}
	if strings.Contains(text, "\r\n") {
		added = strings.ReplaceAll(added, "\n", "\r\n")
	}
	return text + added
}

var (
	beginLine = regexp.MustCompile(`(?m)^[ \t]*` + Begin + `[ \t\r]*$`)
	endLine   = regexp.MustCompile(`(?m)^[ \t]*` + End + `[ \t\r]*$\n?`)
)

// Remove undoes [Add]. A text without markers is returned unchanged.
func Remove(text string) (string, error) {
	begins, ends := beginLine.FindAllStringIndex(text, -1), endLine.FindAllStringIndex(text, -1)
	if len(begins)+len(ends) == 0 {
		return text, nil
	}
	if len(begins) != 1 || len(ends) != 1 || ends[0][0] < begins[0][0] {
		return "", errors.New(`the comments "BEGIN isthmus" and "END isthmus" do not form one pair`)
	}
	before, marked, after := text[:begins[0][0]], text[begins[0][0]:ends[0][1]], text[ends[0][1]:]
	if inside, err := Parse(marked); err != nil || len(inside.top) > 1 || len(inside.top) == 1 && !inside.ServesZone() {
		return "", errors.New(`the comments "BEGIN isthmus" and "END isthmus" enclose something other than the server block for ` + Zone)
	}
	if !strings.HasSuffix(marked, "\n") {
		before = strings.TrimSuffix(before, "\n")
		if strings.Contains(marked, "\r\n") {
			before = strings.TrimSuffix(before, "\r")
		}
	}
	return before + after, nil
}
