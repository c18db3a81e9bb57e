package inspection

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"sigs.k8s.io/yaml"

	"isthmus.dev/isthmus/api/rpc/adminrpc"
	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/mesh"
	"isthmus.dev/isthmus/rule"
)

const (
	dryRunAnnotation = "istio.io/dry-run"
	periodAnnotation = "isthmus.dev/observed-period"
	commentWidth     = 110
)

type object = map[string]any

// suggestion renders the policy, with its period and notes as comments.
func (r *report) suggestion(access *adminrpc.ServiceAccessResponse) (string, error) {
	spec := object{"selector": object{"matchLabels": r.service.Selector}, "action": actionAllow}
	if rules := r.rules(access.GetClients()); len(rules) > 0 {
		spec["rules"] = rules
	}
	body, err := yaml.Marshal(object{
		"apiVersion": "security.istio.io/v1", "kind": config.KindAuthorizationPolicy, "spec": spec,
		"metadata": object{
			"name": r.policyName(), "namespace": r.name.Namespace,
			"annotations": object{dryRunAnnotation: "true", periodAnnotation: access.GetFrom() + "/" + access.GetUntil()},
		},
	})
	if err != nil {
		return "", fmt.Errorf("render the policy for %s: %w", r.name, err)
	}
	var out strings.Builder
	comment(&out, "", fmt.Sprintf("Suggested for service %s in cluster %s, from the traffic between %s and %s.",
		r.name, r.self, access.GetFrom(), access.GetUntil()))
	comment(&out, "", "Clients that were idle in that period are missing, such as a nightly job or a silent TCP connection.")
	comment(&out, "", `This is a dry run: sidecars log "dry-run: would deny". To enforce it, remove the annotation `+dryRunAnnotation+".")
	for _, n := range access.GetNotes() {
		if n.GetCode() != noteIdleLimit.code {
			comment(&out, "Note:", n.GetText())
		}
	}
	return out.String() + string(body), nil
}

// comment wraps text. Splitting at all white space also keeps a line break in a name from ending the comment.
func comment(out *strings.Builder, label, text string) {
	line := "#"
	for _, word := range strings.Fields(label + " " + text) {
		if len(line)+len(word) >= commentWidth && len(line) > len("#  ") {
			out.WriteString(line + "\n")
			line = "#  "
		}
		line += " " + word
	}
	out.WriteString(line + "\n")
}

// rules has one rule for each set of ports.
func (r *report) rules(clients []*adminrpc.AccessClient) (out []object) {
	principals := map[string][]string{}
	for _, c := range clients {
		var ports []string
		for _, p := range c.GetSuggestedPorts() {
			ports = append(ports, strconv.Itoa(int(p)))
		}
		if key := strings.Join(ports, ","); key != "" {
			principals[key] = union(principals[key], r.principal(c, clients))
		}
	}
	for _, ports := range slices.Sorted(maps.Keys(principals)) {
		out = append(out, object{
			"from": []object{{"source": object{"principals": principals[ports]}}},
			"to":   []object{{"operation": object{"ports": strings.Split(ports, ",")}}},
		})
	}
	return out
}

// principal names the client's cluster. On request it names the federation instead, unless that would also match a
// client which the policy omits, or the edge proxies of other clusters.
func (r *report) principal(c *adminrpc.AccessClient, all []*adminrpc.AccessClient) string {
	if !r.request.GetAnyCluster() || c.GetKind() == kindLinked || c.GetKind() == kindEdge {
		return c.GetPrincipal()
	}
	_, path, _ := strings.Cut(c.GetPrincipal(), "/")
	if slices.ContainsFunc(all, func(o *adminrpc.AccessClient) bool {
		return o.GetServed()+o.GetDenied() > 0 && len(o.GetSuggestedPorts()) == 0 && strings.HasSuffix(o.GetPrincipal(), "/"+path)
	}) {
		return c.GetPrincipal()
	}
	return string(r.mesh.Snapshot.Identity.Federation) + "/" + path
}

// policyName avoids the names of enforced policies: applying a dry run over one of them would open the service.
func (r *report) policyName() string {
	name := mesh.ObjectName{Kind: config.KindAuthorizationPolicy, Namespace: r.name.Namespace, Name: r.name.Name + "-clients"}
	for n := 2; ; n++ {
		value := r.mesh.Snapshot.Objects.At(name)
		if value == nil {
			return name.Name
		}
		if o, ok := (*value).(*rule.Object); ok && o.Access != nil && o.Access.Effect == rule.DryRunAdmit {
			return name.Name
		}
		name.Name = r.name.Name + "-clients-" + strconv.Itoa(n)
	}
}
