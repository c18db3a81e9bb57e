package corefile

import (
	"strings"
	"testing"
)

const usual = `.:53 {
    health {
        lameduck 5s
    }
    kubernetes cluster.local in-addr.arpa {
        pods insecure
    }
    forward . /etc/resolv.conf # not clusterset.local {
    cache 30
    reload
}
`

func mustParse(t *testing.T, text string) Corefile {
	t.Helper()
	c, err := Parse(text)
	if err != nil {
		t.Fatalf("parse %q: %v", text, err)
	}
	return c
}

func TestCorefileIsUnderstood(t *testing.T) {
	for _, c := range []struct {
		reason, text            string
		serves, reloads, custom bool
	}{
		{"a comment does not serve the zone", usual, false, true, false},
		{"CRLF and a byte order mark", "\ufeff" + strings.ReplaceAll(usual, "\n", "\r\n"), false, true, false},
		{"a block of its own", "dns://ClusterSet.local.:53 {\n forward . 192.0.2.1\n}", true, false, false},
		{"a list of zones over two lines", "cluster.local,\nclusterset.local\n{\n reload 5s }", true, true, false},
		{"the option in the main block", strings.Replace(usual, "pods insecure", "multicluster clusterset.local", 1), true, true, false},
		{"a subdomain is not the zone", "a.clusterset.local {\n whoami\n}", false, false, false},
		{"reload of the hosts plugin", ". {\n hosts {\n reload 15s\n }\n}", false, false, false},
		{"quoted braces", ". {\n template IN A {\n answer \"{{ .Name }} # \\\" }\"\n }\n reload\n}", false, true, false},
		{"k3s", usual + "import /etc/coredns/custom/*.server\n", false, true, true},
		{"an import inside a block takes no servers", ". {\n import custom/*.server\n}", false, false, false},
	} {
		got := mustParse(t, c.text)
		if got.ServesZone() != c.serves || got.Reloads() != c.reloads || got.ImportsCustomServers() != c.custom {
			t.Errorf("%s: serves %v, reloads %v, imports %v; want %v, %v, %v", c.reason, got.ServesZone(), got.Reloads(), got.ImportsCustomServers(), c.serves, c.reloads, c.custom)
		}
	}
	for _, text := range []string{". {", ". {\n}\n}", "{\n}"} {
		if _, err := Parse(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestBlockListensWhereClusterZoneDoes(t *testing.T) {
	got, found := mustParse(t, "example.com:53 {\n whoami\n}\ndns://.:{$PORT} {\n bind eth0\n cache\n kubernetes {\n namespaces a b\n fallthrough\n }\n}").Block()
	const want = `clusterset.local:{$PORT} {
    bind eth0
    errors
    kubernetes clusterset.local {
        namespaces a b
        multicluster clusterset.local
    }
}
`
	if got != want || !found {
		t.Errorf("found %v:\n%s\nwant:\n%s", found, got, want)
	}
	if _, found := mustParse(t, "(shared) {\n kubernetes\n}\n.:1053 {\n import shared\n}").Block(); found {
		t.Error("a snippet was taken for a server block")
	}
}

func TestRemoveKeepsLaterEdits(t *testing.T) {
	const later = "example.com {\n whoami\n}\n"
	block, _ := mustParse(t, usual).Block()
	added := Add(usual, block)
	if got, err := Remove(added + later); got != usual+later || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
	for reason, text := range map[string]string{
		"no end":               strings.Replace(added, End, "", 1),
		"twice":                Add(added, block),
		"another block inside": strings.Replace(added, End, later+End, 1),
		"a marker was moved":   strings.Replace(added, "}\n"+End, End+"\n}", 1),
	} {
		if got, err := Remove(text); err == nil {
			t.Errorf("%s: got %q, want an error", reason, got)
		}
	}
}

func FuzzRemoveUndoesAdd(f *testing.F) {
	crlf := strings.ReplaceAll(usual, "\n", "\r\n")
	for _, seed := range []string{"", usual, crlf, strings.TrimSpace(usual), strings.TrimSpace(crlf), usual + "\n\n# last", usual + "\r"} {
		f.Add(seed)
	}
	block, _ := Corefile{}.Block()
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := Parse(text); err != nil || strings.Contains(text, "isthmus") {
			return
		}
		added := Add(text, block)
		if strings.Contains(text, "\r\n") && strings.Count(added[len(text):], "\n") != strings.Count(added[len(text):], "\r\n") {
			t.Errorf("mixed line endings: %q", added)
		}
		if got, err := Remove(added); got != text || err != nil {
			t.Errorf("got %q, %v; want %q", got, err, text)
		}
	})
}
