//go:build e2e

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"isthmus.dev/isthmus/demo/control"
)

// partnership is a trust domain that is no member, of which the test knows what its people would tell.
type partnership struct {
	*demo
	asks    *json.Encoder
	answers *json.Decoder
	told    string // the bundle by which members are verified
	file    string // with the partner's own
	address string // of its bundle endpoint
}

const (
	partnerDomain = "isthmus.internal" // the federation's name is below it
	partnerID     = "spiffe://isthmus.internal/Billing/v1.2"
)

// startPartner runs the program of the other trust domain on the node of east.
func startPartner(t *testing.T, d *demo) *partnership {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	in, toChild, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	fromChild, out, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	child, err := d.control(t).Start(t.Context(), control.Exec{
		ExecRequest: control.ExecRequest{Cluster: "east", Argv: []string{self, partnerDomain}, Env: append(os.Environ(), roleEnv+"=partner")},
		Files:       []*os.File{in, out, os.Stderr},
	})
	_, _ = in.Close(), out.Close()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = toChild.Close()
		_, _ = child.Wait()
		_ = fromChild.Close()
	})
	return &partnership{
		demo: d, asks: json.NewEncoder(toChild), answers: json.NewDecoder(fromChild), told: d.isthmus(t, "east", "trust", "bundle"),
		file: filepath.Join(t.TempDir(), "partner.jwks"), address: strings.Split(d.cluster(t, "east").Gateway, ":")[0] + ":9443",
	}
}

func (p *partnership) ask(t *testing.T, ask partnerAsk) (said string) {
	t.Helper()
	if err := errors.Join(p.asks.Encode(ask), p.answers.Decode(&said)); err != nil {
		t.Fatalf("the partner's program: %v", err)
	}
	return said
}

// to is a call of an exported service by whoever it says to be.
func (p *partnership) to(t *testing.T, cluster, service string, port int, as ...string) partnerAsk {
	t.Helper()
	return partnerAsk{Do: "call", At: p.cluster(t, cluster).Gateway, SNI: fmt.Sprintf("outbound_.%d_._.%s.shop.svc.clusterset.local", port, service),
		As: as, Of: cluster + "." + p.doc.Federation, Told: p.told, TCP: port == 7000}
}

func (p *partnership) says(t *testing.T, what partnerAsk, want string) {
	t.Helper()
	eventually(t, 20*time.Second, func() string {
		if got := p.ask(t, what); !strings.HasPrefix(got, want) {
			return fmt.Sprintf("%s as %v: got %q, want %q", what.SNI, what.As, got, want)
		}
		return ""
	})
}

func (p *partnership) refused(t *testing.T, why string, what partnerAsk) {
	t.Helper()
	if got := p.ask(t, what); !strings.HasPrefix(got, "refused: ") {
		t.Errorf("%s: %s", why, got)
	}
}

// link makes a link with the partner's newest bundle.
func (p *partnership) link(t *testing.T, cluster, name, domain string) result {
	t.Helper()
	if err := os.WriteFile(p.file, []byte(p.ask(t, partnerAsk{Do: "bundle"})), 0o600); err != nil {
		t.Fatal(err)
	}
	return p.try(t, cluster, "", "federation", "link", name, "--trust-domain", domain, "--bundle-endpoint", "https://"+p.address, "--profile", "https_spiffe",
		"--bundle", p.file, "--namespaces", "shop", "-o", "json")
}

// linkItem is a link of trust status.
type linkItem struct {
	Name, State         string
	RefreshedSecondsAgo *float64
}

func (d *demo) links(t *testing.T, cluster string) []linkItem {
	t.Helper()
	var doc struct{ Links []linkItem }
	decode(t, "trust status", d.isthmus(t, cluster, "trust", "status", "-o", "json"), &doc)
	return doc.Links
}

// TestLink: workloads of a trust domain that has an authority of its own call what is exported, in every cluster, through a new
// root of theirs too, until the link is removed.
func TestLink(t *testing.T) {
	t.Parallel()
	p := startPartner(t, up(t, "--clusters", "2"))
	if !strings.HasSuffix(p.doc.Federation, "."+partnerDomain) {
		t.Fatalf("%s is not below %s", p.doc.Federation, partnerDomain)
	}
	if r := p.link(t, "east", "partner", partnerDomain); r.code != 0 || !strings.Contains(r.stdout, `"state":"proposed"`) {
		t.Fatalf("a link whose endpoint does not answer yet: exit %d, %s%s", r.code, r.stdout, r.stderr)
	}
	p.refused(t, "roots that nobody has confirmed", p.to(t, "west", "ratings", 8080, partnerID))
	if said := p.ask(t, partnerAsk{Do: "serve", At: p.address}); said != "" {
		t.Fatal(said)
	}
	for _, cluster := range []string{"east", "west"} {
		eventually(t, 60*time.Second, func() string {
			if l := p.links(t, cluster); len(l) != 1 || l[0].State != "linked" {
				return fmt.Sprintf("%s has links %+v", cluster, l)
			}
			return ""
		})
		p.says(t, p.to(t, cluster, "ratings", 8080, partnerID), "ratings of "+cluster+" answers "+partnerID)
	}
	p.says(t, p.to(t, "west", "ledger", 7000, partnerID), "ledger of west answers")
	p.refused(t, "a service that is not exported", p.to(t, "west", "payroll", 8080, partnerID))

	t.Run("nobody speaks for another", p.forges)
	t.Run("a new root of theirs", p.rotates)
	t.Run("no such link", p.badLinks)

	hold := p.to(t, "west", "ledger", 7000, partnerID)
	hold.Do = "hold"
	p.says(t, hold, "ledger of west answers")
	if said := p.ask(t, partnerAsk{Do: "held"}); said != "" {
		t.Fatalf("a live connection is %s before the link is removed", said)
	}
	p.isthmus(t, "east", "federation", "link", "remove", "partner")
	for _, cluster := range []string{"east", "west"} {
		p.says(t, p.to(t, cluster, "ratings", 8080, partnerID), "refused: ")
	}
	eventually(t, 35*time.Second, func() string {
		if p.ask(t, partnerAsk{Do: "held"}) != "closed" {
			return "a live connection of the partner goes on"
		}
		return ""
	})
}

// forges: the partner's authority speaks for its own host, and no member for that.
func (p *partnership) forges(t *testing.T) {
	member := "spiffe://east." + p.doc.Federation + "/ns/shop/sa/storefront"
	for _, cluster := range []string{"east", "west"} {
		for why, as := range map[string][]string{
			"a member's host": {member}, "one below its own": {"spiffe://x." + partnerDomain + "/a"}, "a member's host, too": {partnerID, member},
			"two of its own": {partnerID, partnerID + "/2"}, "nobody": nil,
		} {
			p.refused(t, cluster+": "+why, p.to(t, cluster, "ratings", 8080, as...))
			if cluster == "west" && why != "two of its own" { // a server that speaks first does so before rules are asked, and the domain is right
				p.refused(t, "TCP: "+why, p.to(t, cluster, "ledger", 7000, as...))
			}
		}
		controlPlane := p.to(t, cluster, "ratings", 8080, "spiffe://"+partnerDomain+"/isthmus/federation")
		controlPlane.SNI = cluster + "." + p.doc.Federation
		p.refused(t, cluster+": a control plane", controlPlane)
	}
	named := p.to(t, "west", "ratings", 8080, partnerID)
	named.DNS = []string{member}
	p.refused(t, "a DNS name that looks like a member", named)

	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	thief := steal(t, p.demo, "east")
	for id, want := range map[string]string{member: "answered: 200", partnerID: "refused: "} {
		r := p.once(t, "east", "thief", "hostile", self, p.cluster(t, "west").Gateway, p.to(t, "west", "ratings", 8080).SNI, thief.leaf(t, []string{id}, nil))
		if !strings.HasPrefix(r.stdout, want) {
			t.Errorf("a member speaks for %s: %s%s, want %s", id, r.stdout, r.stderr, want)
		}
	}
}

// rotates replaces the partner's root as a SPIRE server does it: first it is in the bundle, then it signs, and then the old one
// goes. Each time others have some refresh hints to follow, of a second here.
func (p *partnership) rotates(t *testing.T) {
	for _, step := range []string{"prepare", "activate", "retire"} {
		p.ask(t, partnerAsk{Do: step})
		for range 40 {
			for _, cluster := range []string{"east", "west"} {
				if got := p.ask(t, p.to(t, cluster, "ratings", 8080, partnerID)); got != "ratings of "+cluster+" answers "+partnerID {
					t.Errorf("%s: %s", step, got)
				}
			}
			time.Sleep(100 * time.Millisecond)
		}
		if l := p.links(t, "east"); l[0].State != "linked" || l[0].RefreshedSecondsAgo == nil {
			t.Errorf("%s: the link is %+v", step, l)
		}
	}
}

// badLinks are refused with a reason, and leave nothing behind. What else an endpoint may answer is in federation/trustlink.
func (p *partnership) badLinks(t *testing.T) {
	for _, test := range []struct{ why, cluster, name, domain, want string }{
		{"on a member", "west", "second", "second.test", "not_the_authority"},
		{"a name that is taken", "east", "partner", "second.test", "link_exists"},
		{"a domain that is linked", "east", "second", partnerDomain, "link_exists"},
		{"to a member", "east", "second", "west." + p.doc.Federation, "link_to_member"},
		{"with somebody else's bundle", "east", "second", "second.test", "endpoint_refused"},
	} {
		r := p.link(t, test.cluster, test.name, test.domain)
		if r.code != 1 || !strings.Contains(r.stderr, `"code":"`+test.want+`"`) || !strings.Contains(r.stderr, `"hint":"`) {
			t.Errorf("%s: exit %d, %s; want code %s and a hint", test.why, r.code, r.stderr, test.want)
		}
	}
	if l := p.links(t, "east"); len(l) != 1 {
		t.Errorf("links are %+v, want the one from before", l)
	}
}
