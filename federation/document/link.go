package document

import (
	"bytes"
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/api/peer/documentpb"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/trust/bundle"
)

// Bounds of links. Roots of others may be large: all links together have half of a document at most.
const (
	maxLinks    = 16
	maxEndpoint = 2048 // bytes of a URL, and of an identity
)

// Codes of errors about links.
const (
	CodeNoLink     = "no_link"
	CodeLinkExists = "link_exists"
	CodeLinkDomain = "link_to_member"
)

// Profile is how the server is known that publishes a bundle.
type Profile = documentpb.Link_Profile

// The profiles, by their names in SPIFFE.
var Profiles = map[string]Profile{"https_spiffe": documentpb.Link_HTTPS_SPIFFE, "https_web": documentpb.Link_HTTPS_WEB}

// Link is the trust domain of somebody else. It is immutable.
type Link struct {
	Name   mesh.ClusterName
	Bundle bundle.Bundle // its roots; Refresh is not kept
	// Endpoint is the URL of the bundle; EndpointID is the identity of who answers there, in the domain itself, and empty with
	// the profile for web servers.
	Endpoint   string
	Profile    Profile
	EndpointID string
	Namespaces []string
	// Confirmed is when the endpoint had answered with these roots; zero: not yet, and nobody trusts them.
	Confirmed time.Time
}

// Link gives the link of that name.
func (d *Document) Link(name mesh.ClusterName) (*Link, bool) {
	for i := range d.Links {
		if d.Links[i].Name == name {
			return &d.Links[i], true
		}
	}
	return nil, false
}

// Still gives the link of l's name if it leads to the same domain and endpoint as l did. A nil document has none.
func (s *Sealed) Still(l *Link) (*Link, bool) {
	if s == nil {
		return nil, false
	}
	now, ok := s.Link(l.Name)
	return now, ok && now.Endpoint == l.Endpoint && now.Bundle.TrustDomain == l.Bundle.TrustDomain
}

func (l *Link) encode() *documentpb.Link {
	w := &documentpb.Link{
		Name: string(l.Name), TrustDomain: string(l.Bundle.TrustDomain), Sequence: l.Bundle.Sequence, Endpoint: l.Endpoint, Profile: l.Profile,
		EndpointId: l.EndpointID, Namespaces: l.Namespaces,
	}
	for _, c := range l.Bundle.Roots {
		w.Roots = append(w.Roots, c.Raw)
	}
	if !l.Confirmed.IsZero() {
		w.ConfirmedUnix = l.Confirmed.Unix()
	}
	return w
}

func decodeLinks(in []*documentpb.Link) ([]Link, error) {
	if len(in) > maxLinks {
		return nil, fmt.Errorf("%d links (limit %d)", len(in), maxLinks)
	}
	var out []Link
	for _, w := range in {
		l := Link{
			Name: mesh.ClusterName(w.GetName()), Endpoint: w.GetEndpoint(), Profile: w.GetProfile(), EndpointID: w.GetEndpointId(), Namespaces: w.GetNamespaces(),
			Bundle: bundle.Bundle{TrustDomain: mesh.TrustDomain(w.GetTrustDomain()), Sequence: w.GetSequence()},
		}
		if len(w.GetRoots()) > bundle.MaxRoots {
			return nil, fmt.Errorf("link %q: %d roots (limit %d)", w.GetName(), len(w.GetRoots()), bundle.MaxRoots)
		}
		for _, der := range w.GetRoots() {
			c, err := x509.ParseCertificate(der)
			if err != nil {
				return nil, fmt.Errorf("link %q: root: %w", w.GetName(), err)
			}
			l.Bundle.Roots = append(l.Bundle.Roots, c)
		}
		if w.GetConfirmedUnix() != 0 {
			l.Confirmed = time.Unix(w.GetConfirmedUnix(), 0).UTC()
		}
		out = append(out, l)
	}
	return out, nil
}

// checkLinks says what is wrong with the links. Names are those in use or burnt.
func (d *Document) checkLinks(names map[mesh.ClusterName]bool) error {
	if len(d.Links) > maxLinks {
		return fmt.Errorf("%d links (limit %d)", len(d.Links), maxLinks)
	}
	ours, known := d.Trusted(), d.Trusted()
	for i := range d.Links {
		l := &d.Links[i]
		err := l.check(d.Federation)
		if err == nil && names[l.Name] {
			err = hint.Wrap(hint.Code(errors.New("the name is reserved, or is used by a cluster or another link"), CodeLinkExists), "choose another name")
		}
		if err == nil && slices.ContainsFunc(d.Links[:i], func(o Link) bool { return o.Bundle.TrustDomain == l.Bundle.TrustDomain }) {
			err = hint.Code(fmt.Errorf("a link to %q already exists", l.Bundle.TrustDomain), CodeLinkExists)
			err = hint.Wrap(err, "find it with isthmus federation link list; to recreate it, first run isthmus federation link remove NAME")
		}
		for _, root := range l.Bundle.Roots {
			if err == nil && slices.ContainsFunc(ours, root.Equal) {
				err = hint.Wrap(errors.New("the bundle contains a root CA of this federation"), "use the SPIFFE bundle of the trust domain that you want to link")
			}
			if err == nil {
				err = checkMistaken(root, known)
			}
			known = append(known, root)
		}
		if err != nil {
			return fmt.Errorf("link %q: %w", l.Name, err)
		}
		names[l.Name] = true
	}
	return nil
}

// check says what is wrong with a link by itself.
func (l *Link) check(own mesh.FederationName) error {
	if err := l.Name.Validate(); err != nil {
		return hint.Wrap(err, "choose another name")
	}
	if err := CheckDomain(l.Bundle.TrustDomain, own); err != nil {
		return err
	}
	if err := bundle.CheckRoots(l.Bundle.Roots); err != nil {
		return hint.Wrap(fmt.Errorf("invalid bundle: %w", err), "use the SPIFFE bundle exactly as that trust domain publishes it")
	}
	if err := l.checkEndpoint(); err != nil {
		return err
	}
	if err := CheckNamespaces(l.Namespaces); err != nil {
		return hint.Wrap(err, "list each local namespace once, or use * for all")
	}
	return nil
}

// CheckDomain refuses what is ours, and what no name constraint can be made for.
func CheckDomain(td mesh.TrustDomain, own mesh.FederationName) error {
	if _, err := netip.ParseAddr(string(td)); err == nil || !mesh.IsSubdomain(string(td)) {
		return hint.Wrap(fmt.Errorf("trust domain %q is not a lower-case DNS name", td), "only trust domains that are valid DNS names can be linked, because X.509 name constraints require one")
	}
	if td := string(td); td == string(own) || strings.HasSuffix(td, "."+string(own)) {
		err := hint.Code(fmt.Errorf("trust domain %q belongs to this federation", td), CodeLinkDomain)
		return hint.Wrap(err, "members already trust each other; to add a cluster, run isthmus cluster token create NAME")
	}
	return nil
}

func (l *Link) checkEndpoint() error {
	u, err := url.Parse(l.Endpoint)
	if err != nil || len(l.Endpoint) > maxEndpoint || u.Scheme != "https" || u.Hostname() == "" || u.User != nil || u.Fragment != "" {
		return hint.Wrap(fmt.Errorf("bundle endpoint %.100q is not an https URL", l.Endpoint), "use https://HOST[:PORT][/PATH]")
	}
	switch l.Profile {
	case documentpb.Link_HTTPS_WEB:
		if l.EndpointID != "" {
			return hint.Wrap(errors.New("profile https_web does not use a SPIFFE ID"), "omit --endpoint-id, or use profile https_spiffe")
		}
	case documentpb.Link_HTTPS_SPIFFE:
		path, in := strings.CutPrefix(l.EndpointID, "spiffe://"+string(l.Bundle.TrustDomain)+"/")
		if !in || path == "" || len(l.EndpointID) > maxEndpoint {
			err := fmt.Errorf("endpoint ID %.100q is not in trust domain %q", l.EndpointID, l.Bundle.TrustDomain)
			return hint.Wrapf(err, "use an ID in the linked trust domain; a SPIRE server's ID is spiffe://%s/spire/server", l.Bundle.TrustDomain)
		}
	default:
		return hint.Wrap(fmt.Errorf("unknown profile %d", l.Profile), "choose https_spiffe or https_web")
	}
	return nil
}

// checkMistaken refuses a root that verifiers could take for another one. Envoy looks for who has signed a certificate by name
// and key id, and looks no further when the signature then is another's: whoever publishes a root with the names of ours, or of
// a member's intermediate, would have everybody refused.
func checkMistaken(root *x509.Certificate, known []*x509.Certificate) error {
	name := canonical(root)
	if strings.Contains(name, "isthmus intermediate") {
		return hint.Wrap(fmt.Errorf("root CA %.100q has a subject that is reserved for members' intermediate CAs", root.Subject.String()), "that trust domain needs a root CA with a different subject")
	}
	for _, o := range known {
		if root.Equal(o) {
			continue // clusters of one federation have it in common: its anchor permits all of their hosts
		}
		same := len(root.SubjectKeyId) == 0 || len(o.SubjectKeyId) == 0 || bytes.Equal(root.SubjectKeyId, o.SubjectKeyId)
		if same && name == canonical(o) {
			err := fmt.Errorf("root CA %.100q is indistinguishable from another trusted root CA: the subjects match, and the key IDs match or one is missing", root.Subject.String())
			return hint.Wrap(err, "that trust domain needs a root CA with a unique subject or subject key identifier")
		}
	}
	return nil
}

// canonical is the subject as OpenSSL and BoringSSL compare it: without regard to case, spaces and kind of string. In which
// order its parts stand does not matter here.
func canonical(c *x509.Certificate) string {
	var parts []string
	for _, part := range c.Subject.Names {
		parts = append(parts, part.Type.String()+"="+strings.ToLower(strings.Join(strings.Fields(fmt.Sprint(part.Value)), " ")))
	}
	slices.Sort(parts)
	return strings.Join(parts, ",")
}

// BundleOf says by which roots others verify a member's trust domain: all that the federation trusts, for one may take the place
// of the other at any time.
func (d *Document) BundleOf(td mesh.TrustDomain) (*bundle.Bundle, error) {
	if !slices.Contains(d.Hosts(), td) {
		err := fmt.Errorf("no member of federation %q has trust domain %q", d.Federation, td)
		return nil, hint.Code(hint.Wrapf(err, "a member's trust domain is CLUSTER.%s; list the members with isthmus cluster list", d.Federation), CodeNoMember)
	}
	return &bundle.Bundle{TrustDomain: td, Roots: d.Trusted(), Sequence: d.Version.Seq, Refresh: bundle.RefreshHint}, nil
}

// Connect adds a link.
func Connect(prev *Sealed, key Key, l Link, now time.Time) (*Sealed, error) {
	d := next(prev, now)
	if len(d.Links) == maxLinks {
		return nil, hint.Wrap(fmt.Errorf("link %q: %d links already exist (limit %d)", l.Name, maxLinks, maxLinks), "remove an unused link; list them with isthmus federation link list")
	}
	l.Bundle.Refresh, l.Confirmed = 0, whole(l.Confirmed)
	d.Links = append(slices.Clip(d.Links), l)
	return sign(d, []Key{key})
}

// Disconnect removes a link: nobody trusts its roots any more.
func Disconnect(prev *Sealed, key Key, name mesh.ClusterName, now time.Time) (*Sealed, error) {
	if _, ok := prev.Link(name); !ok {
		return nil, NoLink(name)
	}
	d := next(prev, now)
	d.Links = nil
	for _, l := range prev.Links {
		if l.Name != name {
			d.Links = append(d.Links, l)
		}
	}
	return sign(d, []Key{key})
}

// Refresh gives a link the roots that its endpoint has answered with at a time.
func Refresh(prev *Sealed, key Key, name mesh.ClusterName, b bundle.Bundle, now time.Time) (*Sealed, error) {
	d := next(prev, now)
	d.Links = slices.Clone(d.Links)
	l, ok := d.Link(name)
	if !ok {
		return nil, NoLink(name)
	}
	b.TrustDomain, b.Refresh = l.Bundle.TrustDomain, 0
	l.Bundle, l.Confirmed = b, whole(now)
	return sign(d, []Key{key})
}

// whole is t as documents have it.
func whole(t time.Time) time.Time {
	if t.IsZero() {
		return t
	}
	return t.UTC().Truncate(time.Second)
}

// NoLink is the error about a link that there is not.
func NoLink(name mesh.ClusterName) error {
	return hint.Code(hint.Wrap(fmt.Errorf("link %q not found", name), "list the links with isthmus federation link list"), CodeNoLink)
}

// changeOfLinks says in a few words how next differs from prev; nothing if it does not.
func changeOfLinks(prev, next []Link) string {
	find := func(all []Link, name mesh.ClusterName) *Link {
		if i := slices.IndexFunc(all, func(l Link) bool { return l.Name == name }); i >= 0 {
			return &all[i]
		}
		return nil
	}
	for i := range next {
		l, before := &next[i], find(prev, next[i].Name)
		switch {
		case before == nil:
			return fmt.Sprintf("link %s to %s was created", l.Name, l.Bundle.TrustDomain)
		case before.Bundle.Hash() != l.Bundle.Hash() || before.Confirmed.IsZero() != l.Confirmed.IsZero():
			return fmt.Sprintf("the root CAs of link %s were updated from its bundle endpoint", l.Name)
		}
	}
	for _, l := range prev {
		if find(next, l.Name) == nil {
			return fmt.Sprintf("link %s to %s was removed", l.Name, l.Bundle.TrustDomain)
		}
	}
	return ""
}
