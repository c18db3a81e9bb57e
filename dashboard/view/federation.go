package view

import (
	"time"

	"isthmus.dev/isthmus/api/adminpb"
)

// Federation is who belongs to it, as the cluster that was asked sees it.
type Federation struct {
	Name     string   `json:"name"`
	Document string   `json:"document"` // the newest that this cluster has: TERM.SEQ
	Version  string   `json:"version"`  // of the control plane that was asked
	Members  []Member `json:"members"`
	Tokens   []Token  `json:"tokens"`
	Links    []Link   `json:"links"`
}

// Member is a cluster with what it has told.
type Member struct {
	Name            string     `json:"name"`
	Role            string     `json:"role"`
	State           string     `json:"state"`
	Condition       string     `json:"condition"` // State as pages name it
	Region          string     `json:"region"`
	Self            bool       `json:"self"`
	Health          Health     `json:"health"`
	Gateways        []string   `json:"gateways"`
	Via             []string   `json:"via,omitempty"` // the hubs that its gateways belong to
	LastSeenSeconds float64    `json:"lastSeenSeconds"`
	RoundTripMs     *float64   `json:"roundTripMs"`
	DocumentSeq     *uint64    `json:"documentSeq"`
	WireVersion     *uint32    `json:"wireVersion"`
	Namespaces      []string   `json:"namespaces"` // that it may export; * is all
	Catalogue       *Catalogue `json:"catalogue"`
	Pulse           *Pulse     `json:"pulse"`
}

// Catalogue is what it exports, as far as it can be used here.
type Catalogue struct {
	Services     uint32  `json:"services"`
	HeardSeconds float64 `json:"heardSeconds"`
	Findings     uint32  `json:"findings"`
	Error        string  `json:"error"`
}

// Pulse is how it says that it is. Null is what it does not know.
type Pulse struct {
	AgeSeconds float64    `json:"ageSeconds"`
	Stale      bool       `json:"stale"`
	Well       *uint32    `json:"well"` // services
	Failing    *uint32    `json:"failing"`
	Unanswered *uint32    `json:"unanswered"`
	Denying    uint32     `json:"denying,omitempty"` // among well
	Synced     *uint32    `json:"synced"`            // proxies
	Behind     *uint32    `json:"behind"`
	Errors     *uint32    `json:"errors"` // findings
	Warnings   *uint32    `json:"warnings"`
	Expires    *time.Time `json:"expires"` // the first of its certificates
}

// Token lets a cluster join; its secret is known to nobody but who got it.
type Token struct {
	ID         string    `json:"id"`
	Cluster    string    `json:"cluster"`
	Namespaces []string  `json:"namespaces"`
	State      string    `json:"state"`
	Expires    time.Time `json:"expires"`
}

// Link is a trust domain of somebody else, whose workloads may call.
type Link struct {
	Name             string   `json:"name"`
	TrustDomain      string   `json:"trustDomain"`
	State            string   `json:"state"`
	Endpoint         string   `json:"endpoint"`
	Namespaces       []string `json:"namespaces"`
	RefreshedSeconds *float64 `json:"refreshedSeconds"`
	Message          string   `json:"message"`
	Hint             string   `json:"hint"`
}

// FederationOf puts members, tokens and links together.
func FederationOf(document string, s *adminpb.StatusResponse, members *adminpb.ListClustersResponse, tokens *adminpb.ListTokensResponse, links *adminpb.ListLinksResponse) Federation {
	out := Federation{Name: s.GetFederation(), Document: document, Version: s.GetVersion(), Members: []Member{}, Tokens: []Token{}, Links: []Link{}}
	for _, m := range members.GetClusters() {
		out.Members = append(out.Members, memberOf(m))
	}
	for _, t := range tokens.GetTokens() {
		out.Tokens = append(out.Tokens, Token{t.GetId(), t.GetCluster(), append([]string{}, t.GetNamespaces()...), t.GetState(), time.Unix(t.GetExpiresUnix(), 0).UTC()})
	}
	for _, l := range links.GetLinks() {
		one := Link{Name: l.GetName(), TrustDomain: l.GetTrustDomain(), State: l.GetState(), Endpoint: l.GetEndpoint(), Namespaces: append([]string{}, l.GetNamespaces()...), Message: l.GetMessage(), Hint: l.GetHint()}
		if l.GetRefreshedSecondsAgo() >= 0 {
			one.RefreshedSeconds = new(l.GetRefreshedSecondsAgo())
		}
		out.Links = append(out.Links, one)
	}
	return out
}

func memberOf(m *adminpb.Cluster) Member {
	out := Member{
		Name: m.GetName(), Role: m.GetRole(), State: m.GetState(), Region: m.GetRegion(), Self: m.GetSelf(), Gateways: append([]string{}, m.GetGateways()...),
		LastSeenSeconds: m.GetLastSeenSeconds(), Namespaces: append([]string{}, m.GetNamespaces()...), Pulse: pulseOf(m), Via: m.GetVia(),
	}
	out.Condition, out.Health = ConditionOf(m)
	if m.GetRoundTripMs() > 0 {
		out.RoundTripMs = new(m.GetRoundTripMs())
	}
	if m.GetDocumentSeq() > 0 {
		out.DocumentSeq = new(m.GetDocumentSeq())
	}
	if m.GetWireVersion() > 0 {
		out.WireVersion = new(m.GetWireVersion())
	}
	if c := m.GetCatalogue(); c != nil {
		out.Catalogue = &Catalogue{c.GetServices(), c.GetHeardSecondsAgo(), c.GetFindings(), c.GetError()}
	}
	return out
}

func pulseOf(m *adminpb.Cluster) *Pulse {
	p := m.GetPulse()
	if p == nil {
		return nil
	}
	out := &Pulse{AgeSeconds: m.GetPulseAgeSeconds(), Stale: m.GetPulseStale()}
	if s := p.GetServices(); s != nil {
		out.Well, out.Failing, out.Unanswered = new(s.GetWell()), new(s.GetFailing()), new(s.GetUnanswered())
		out.Denying = s.GetDenying()
	}
	if x := p.GetProxies(); x != nil {
		out.Synced, out.Behind = new(x.GetSynced()), new(x.GetBehind())
	}
	if f := p.GetFindings(); f != nil {
		out.Errors, out.Warnings = new(f.GetErrors()), new(f.GetWarnings())
	}
	for _, minutes := range []uint32{p.GetCertificateEnds(), p.GetIntermediateEnds(), p.GetRootEnds()} {
		if at := time.Unix(int64(minutes)*60, 0).UTC(); minutes > 0 && (out.Expires == nil || at.Before(*out.Expires)) {
			out.Expires = &at
		}
	}
	return out
}
