package resource

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/config"
)

// kind is a kind of object as `get` shows it.
type kind struct {
	name       string // "VirtualService"
	apiVersion string // of an empty list
	shown
}

// shown is what is shown of a kind in columns of its own.
type shown struct {
	columns []string
	// cells are the values of columns, from an object.
	cells func(object map[string]any) []string
}

// columns by the name of a kind.
var columns = withRoutes(map[string]shown{
	config.KindService: {columns: []string{"PORTS", "SELECTOR"}, cells: func(o map[string]any) []string {
		var ports []string
		for _, port := range command.JSONList(o, "spec", "ports") {
			ports = append(ports, strings.Trim(command.JSONText(port, "name")+":"+command.JSONText(port, "port"), ":"))
		}
		return []string{strings.Join(ports, ","), command.JSONPairs(o, "spec", "selector")}
	}},
	config.KindServiceExport: {columns: []string{"TO"}, cells: func(o map[string]any) []string {
		to := command.JSONText(o, "metadata", "annotations", config.AnnotationExportTo)
		if to == "" {
			to = "all"
		}
		return []string{to}
	}},
	config.KindVirtualService: {columns: []string{"HOSTS"}, cells: func(o map[string]any) []string {
		return []string{command.JSONTexts(command.JSONList(o, "spec", "hosts"))}
	}},
	config.KindDestinationRule: {columns: []string{"HOST", "SUBSETS"}, cells: func(o map[string]any) []string {
		return []string{command.JSONText(o, "spec", "host"), command.JSONTexts(command.JSONList(o, "spec", "subsets"), "name")}
	}},
	config.KindGateway: {columns: []string{"HOSTS", "SELECTOR"}, cells: func(o map[string]any) []string {
		var hosts []string
		for _, server := range command.JSONList(o, "spec", "servers") {
			hosts = append(hosts, command.JSONTexts(command.JSONList(server, "hosts")))
		}
		return []string{strings.Join(hosts, ","), command.JSONPairs(o, "spec", "selector")}
	}},
	config.KindAPIGateway: {columns: []string{"CLASS", "LISTENERS"}, cells: func(o map[string]any) []string {
		return []string{command.JSONText(o, "spec", "gatewayClassName"), command.JSONTexts(command.JSONList(o, "spec", "listeners"), "name")}
	}},
	config.KindListenerSet: {columns: []string{"GATEWAY", "LISTENERS"}, cells: func(o map[string]any) []string {
		return []string{command.JSONText(o, "spec", "parentRef", "name"), command.JSONTexts(command.JSONList(o, "spec", "listeners"), "name")}
	}},
	config.KindReferenceGrant: {columns: []string{"FROM", "TO"}, cells: func(o map[string]any) []string {
		return []string{command.JSONTexts(command.JSONList(o, "spec", "from"), "namespace"), command.JSONTexts(command.JSONList(o, "spec", "to"), "kind")}
	}},
	config.KindBackendTLSPolicy: {columns: []string{"TARGETS", "HOSTNAME"}, cells: func(o map[string]any) []string {
		return []string{command.JSONTexts(command.JSONList(o, "spec", "targetRefs"), "name"), command.JSONText(o, "spec", "validation", "hostname")}
	}},
	config.KindPeerAuthentication: {columns: []string{"MODE", "SELECTOR"}, cells: func(o map[string]any) []string {
		return []string{command.JSONText(o, "spec", "mtls", "mode"), command.JSONPairs(o, "spec", "selector", "matchLabels")}
	}},
	config.KindRequestAuthentication: {columns: []string{"ISSUERS", "SELECTOR"}, cells: func(o map[string]any) []string {
		return []string{command.JSONTexts(command.JSONList(o, "spec", "jwtRules"), "issuer"), command.JSONPairs(o, "spec", "selector", "matchLabels")}
	}},
	config.KindAuthorizationPolicy: {columns: []string{"ACTION", "RULES", "SELECTOR"}, cells: func(o map[string]any) []string {
		action := command.JSONText(o, "spec", "action")
		if action == "" {
			action = "ALLOW"
		}
		return []string{action, strconv.Itoa(len(command.JSONList(o, "spec", "rules"))), command.JSONPairs(o, "spec", "selector", "matchLabels")}
	}},
	config.KindMeshSettings: {columns: []string{"OUTBOUND", "ROOT", "PROVIDERS"}, cells: func(o map[string]any) []string {
		return []string{command.JSONText(o, "spec", "outboundTrafficPolicy", "mode"), command.JSONText(o, "spec", "rootNamespace"), command.JSONTexts(command.JSONList(o, "spec", "extensionProviders"), "name")}
	}},
	config.KindSidecar: {columns: []string{"HOSTS", "SELECTOR"}, cells: func(o map[string]any) []string {
		var hosts []string
		for _, listener := range command.JSONList(o, "spec", "egress") {
			hosts = append(hosts, command.JSONTexts(command.JSONList(listener, "hosts")))
		}
		return []string{strings.Join(hosts, ","), command.JSONPairs(o, "spec", "workloadSelector", "labels")}
	}},
	config.KindEnvoyFilter: {columns: []string{"PATCHES", "SELECTOR"}, cells: func(o map[string]any) []string {
		return []string{strconv.Itoa(len(command.JSONList(o, "spec", "configPatches"))), command.JSONPairs(o, "spec", "workloadSelector", "labels")}
	}},
	config.KindRateLimit: {columns: []string{"LIMITS", "SELECTOR"}, cells: func(o map[string]any) []string {
		return []string{strconv.Itoa(len(command.JSONList(o, "spec", "limits"))), command.JSONPairs(o, "spec", "selector", "matchLabels")}
	}},
	config.KindTelemetry: {columns: []string{"TRACING", "METRICS", "LOGS", "SELECTOR"}, cells: func(o map[string]any) []string {
		var cells []string
		for _, part := range []string{"tracing", "metrics", "accessLogging"} {
			cells = append(cells, strconv.Itoa(len(command.JSONList(o, "spec", part))))
		}
		return append(cells, command.JSONPairs(o, "spec", "selector", "matchLabels"))
	}},
	config.KindObserverGrant: {columns: []string{"CLUSTERS", "NAMESPACES", "INCLUDE"}, cells: func(o map[string]any) []string {
		return []string{command.JSONTexts(command.JSONList(o, "spec", "clusters")), command.JSONTexts(command.JSONList(o, "spec", "namespaces")), command.JSONTexts(command.JSONList(o, "spec", "include"))}
	}},
	config.KindServiceEntry: {columns: []string{"HOSTS", "LOCATION", "RESOLUTION"}, cells: func(o map[string]any) []string {
		return []string{command.JSONTexts(command.JSONList(o, "spec", "hosts")), command.JSONText(o, "spec", "location"), command.JSONText(o, "spec", "resolution")}
	}},
	config.KindWorkloadGroup: {columns: []string{"ACCOUNT", "LABELS"}, cells: func(o map[string]any) []string {
		labels := cmp.Or(command.JSONPairs(o, "spec", "metadata", "labels"), command.JSONPairs(o, "spec", "template", "labels"))
		return []string{command.JSONText(o, "spec", "template", "serviceAccount"), labels}
	}},
	config.KindWorkloadEntry: {columns: []string{"ADDRESS", "LOCALITY", "ACCOUNT"}, cells: func(o map[string]any) []string {
		return []string{command.JSONText(o, "spec", "address"), command.JSONText(o, "spec", "locality"), command.JSONText(o, "spec", "serviceAccount")}
	}},
})

// withRoutes adds the columns of the Gateway API's routes.
func withRoutes(all map[string]shown) map[string]shown {
	for _, name := range config.RouteKinds() {
		all[name] = routeColumns
	}
	return all
}

var routeColumns = shown{columns: []string{"PARENTS", "HOSTNAMES"}, cells: func(o map[string]any) []string {
	return []string{command.JSONTexts(command.JSONList(o, "spec", "parentRefs"), "name"), command.JSONTexts(command.JSONList(o, "spec", "hostnames"))}
}}

// kindNamed finds what a person called name. An unknown one is passed on as typed, without columns: the control plane
// may know it, or says that it does not.
func kindNamed(name string) kind {
	known, ok := config.KindNamed(name)
	if !ok {
		return kind{name: name, apiVersion: "v1"}
	}
	return kind{name: known.Name, apiVersion: known.APIVersion(), shown: columns[known.Name]}
}

// travels tells whether objects of the kind go to other clusters with the exports that they are for.
func (k kind) travels() bool {
	return k.name == config.KindVirtualService || k.name == config.KindDestinationRule || k.name == config.KindHTTPRoute || k.name == config.KindGRPCRoute
}

// acceptedBy is how many of the clusters that import the service follow the rule; "-" where it does not travel.
func acceptedBy(object map[string]any) string {
	all, accepted := command.JSONList(object, "status", "acceptedBy"), 0
	for _, a := range all {
		if command.JSONField(a, "accepted") == true {
			accepted++
		}
	}
	if len(all) == 0 {
		return ""
	}
	return strconv.Itoa(accepted) + " of " + strconv.Itoa(len(all))
}

// completeKinds offers the kinds for the first argument.
func completeKinds(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	var names []string
	for _, k := range config.Kinds() {
		if len(args) == 0 {
			names = append(names, strings.ToLower(k.Name))
		}
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}
