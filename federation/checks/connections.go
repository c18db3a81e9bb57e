package checks

import (
	"fmt"
	"strings"
	"time"

	"isthmus.dev/isthmus/federation/hubs/hubrelay"
	"isthmus.dev/isthmus/federation/members"
	"isthmus.dev/isthmus/federation/streams"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/mesh/health"
)

// documentLag is how long a connected member may have another federation document than this cluster.
const documentLag = 20 * time.Second

// checkOneWay reports the members with which only one side can connect. It returns nothing if there are none.
func checkOneWay(w hubrelay.OneWay) (out []health.Check) {
	if len(w.Outbound) > 0 {
		out = append(out, health.Check{
			ID: "inbound", Status: health.Warn,
			Message: fmt.Sprintf("one-way connection: this cluster reaches %s, which cannot reach this cluster's gateway or call its services",
				hint.Several(names(w.Outbound), 5)),
			Hint: "run 'isthmus check' there for the cause: this gateway may lack that cluster's IP family, or a firewall may block it; " +
				"if its address has changed, run here: isthmus cluster set-gateway HOST:PORT",
		})
	}
	if len(w.Inbound) > 0 {
		unreached, first := make([]mesh.ClusterName, len(w.Inbound)), w.Inbound[0]
		for i, f := range w.Inbound {
			unreached[i] = f.Member
		}
		out = append(out, health.Check{
			ID: "outbound", Status: health.Warn, Members: unreached,
			Message: fmt.Sprintf("one-way connection: this cluster cannot reach the gateway of %s, which can reach this cluster: %.300s",
				hint.Several(names(unreached), 5), strings.ReplaceAll(first.Err.Error(), "\n", "; ")),
			Hint: fmt.Sprintf("if its address has changed, run on %s: isthmus cluster set-gateway HOST:PORT, "+
				"or here: isthmus cluster set-gateway --for %[1]s HOST:PORT; otherwise open the firewall for it", first.Member),
		})
	}
	return out
}

// withLag adds the connected members whose federation document keeps differing to the check of documents.
func withLag(check health.Check, held streams.DocumentVersion, peers []members.Contact, now time.Time) health.Check {
	var differ []string
	var about []mesh.ClusterName
	for _, p := range peers {
		if p.Document != held && !p.Differs.IsZero() && now.Sub(p.Differs) > documentLag {
			differ = append(differ, fmt.Sprintf("%s has %d.%d", p.Cluster, p.Document.Term, p.Document.Seq))
			about = append(about, p.Cluster)
		}
	}
	if len(differ) > 0 && check.Status == health.OK {
		check.Status, check.Members, check.Hint = health.Warn, about, "run 'isthmus check' on the cluster with the older document"
		check.Message = fmt.Sprintf("this cluster has federation document %d.%d, but %s", held.Term, held.Seq, hint.Several(differ, 5))
	}
	return check
}

func names(members []mesh.ClusterName) []string {
	out := make([]string, len(members))
	for i, m := range members {
		out[i] = string(m)
	}
	return out
}
