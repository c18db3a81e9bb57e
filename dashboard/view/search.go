package view

import (
	"cmp"
	"slices"
	"strings"

	"isthmus.dev/isthmus/api/adminpb"
)

// Hits are what was found, the best first.
type Hits struct {
	Items []Hit `json:"items"`
	Rest  int   `json:"rest"` // what is left out because there is very much
}

// Hit is something that has a page, or a row of one.
type Hit struct {
	Kind   string `json:"kind"` // service, cluster, proxy, route, finding, event
	Name   string `json:"name"`
	Detail string `json:"detail"`
	// Where it is: the page, the parts of its address, and what is looked at there.
	Page      string            `json:"page"`
	Namespace string            `json:"namespace"`
	Part      string            `json:"part"`
	Query     map[string]string `json:"query"`
}

// Index is all that can be found.
type Index struct {
	hits  []Hit
	texts []string // what words are looked for in, in lower case
}

func (x *Index) add(h Hit, more ...string) {
	x.hits = append(x.hits, h)
	x.texts = append(x.texts, strings.ToLower(strings.Join(append([]string{h.Name, h.Detail}, more...), " ")))
}

// IndexOf takes all that a control plane lists. What is missing is not found.
func IndexOf(services *adminpb.ListServicesResponse, members *adminpb.ListClustersResponse, proxies *adminpb.ProxyStatusResponse, routes *adminpb.ListRoutesResponse, found *adminpb.AnalyzeResponse, events []*adminpb.Event) *Index {
	x := &Index{}
	for _, s := range services.GetServices() {
		h := Hit{Kind: "service", Name: s.GetNamespace() + "/" + s.GetName(), Page: "service", Namespace: s.GetNamespace(), Part: s.GetName()}
		if s.GetNamespace() == "" { // it is outside of the mesh, and has no page
			h = Hit{Kind: "service", Name: s.GetHost(), Page: "services", Query: map[string]string{"q": s.GetHost()}}
		}
		for _, c := range s.GetClusters() {
			h.Detail = strings.TrimSpace(h.Detail + " " + c.GetName())
		}
		x.add(h, s.GetHost())
	}
	self := "" // proxies are this cluster's
	for _, c := range members.GetClusters() {
		if c.GetSelf() {
			self = c.GetName()
		}
		x.add(Hit{Kind: "cluster", Name: c.GetName(), Detail: strings.TrimSpace(c.GetRegion() + " " + c.GetState()), Page: "federation", Query: map[string]string{"q": c.GetName()}})
	}
	for _, p := range proxies.GetProxies() {
		_, name, _ := strings.Cut(p.GetInstance(), "/")
		x.add(Hit{Kind: "proxy", Name: p.GetInstance(), Detail: strings.TrimSpace(self + " " + p.GetKind()), Page: "proxies", Query: map[string]string{"q": name}})
	}
	for _, r := range routes.GetRoutes() {
		x.add(Hit{Kind: "route", Name: r.GetObject(), Detail: r.GetHost(), Page: "explain", Query: map[string]string{"host": r.GetHost()}}, r.GetProducer())
	}
	for _, f := range found.GetFindings() {
		x.add(Hit{Kind: "finding", Name: f.GetObject(), Detail: f.GetMessage(), Page: "findings", Query: map[string]string{"q": f.GetObject()}}, f.GetCode())
	}
	for _, e := range slices.Backward(events) {
		x.add(Hit{Kind: "event", Name: e.GetReason() + " " + e.GetObject(), Detail: e.GetMessage(), Page: "events", Query: map[string]string{"q": e.GetReason() + " " + e.GetObject()}}, e.GetCluster())
	}
	return x
}

const (
	// mostHits are shown, and mostOfKind of one kind: a thousand events hide no service.
	mostHits   = 40
	mostOfKind = 10
)

// Find gives what has all the words. A name that begins with the first comes first, then one that has it, then the rest; events are last.
func (x *Index) Find(words string) Hits {
	out, all := Hits{Items: []Hit{}}, strings.Fields(strings.ToLower(words))
	if len(all) == 0 {
		return out
	}
	type ranked struct{ at, rank int }
	var found []ranked
	for i, text := range x.texts {
		if !slices.ContainsFunc(all, func(w string) bool { return !strings.Contains(text, w) }) {
			found = append(found, ranked{i, x.hits[i].rank(all[0])})
		}
	}
	slices.SortStableFunc(found, func(a, b ranked) int { return cmp.Compare(a.rank, b.rank) })
	kinds := map[string]int{}
	for _, f := range found {
		h := x.hits[f.at]
		if len(out.Items) == mostHits || kinds[h.Kind] == mostOfKind {
			out.Rest++
			continue
		}
		kinds[h.Kind]++
		out.Items = append(out.Items, h)
	}
	return out
}

func (h *Hit) rank(word string) int {
	name := strings.ToLower(h.Name)
	_, last, _ := strings.Cut(name, "/")
	switch {
	case h.Kind == "event": // of all that has happened
		return 4
	case name == word || last == word:
		return 0
	case strings.HasPrefix(name, word) || strings.HasPrefix(last, word):
		return 1
	case strings.Contains(name, word):
		return 2
	}
	return 3
}
