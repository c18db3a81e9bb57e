package proxy

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/cmd/isthmus/internal/jsontree"
	"isthmus.dev/isthmus/internal/output"
)

func clusterTable(p *output.Printer, d *dump, _ time.Time) {
	grid := output.NewGrid("HOST", "PORT", "SUBSET", "DIRECTION", "TYPE", "STATE")
	for _, it := range d.items("clusters") {
		c, kind := parseCluster(it.name), jsontree.Text(it.body, "type")
		if kind == "" {
			kind = jsontree.Text(it.body, "cluster_type", "name")
		}
		if kind == "" {
			kind = "STATIC" // Envoy's default, which it leaves out
		}
		grid.Cells(output.Cell{Text: c.host}, output.Cell{Text: c.port}, output.Cell{Text: c.subset}, output.Cell{Text: c.direction}, output.Cell{Text: kind}, stateCell(it.state))
	}
	grid.Print(p, "no clusters")
}

// stateCell shows what is not in use as it should be.
func stateCell(state string) output.Cell {
	switch state {
	case "warming", "draining":
		return output.Cell{Text: state, Color: output.Yellow}
	case "refused":
		return output.Cell{Text: state, Color: output.Red}
	}
	return output.Cell{Text: state}
}

func listenerTable(p *output.Printer, d *dump, _ time.Time) {
	grid := output.NewGrid("NAME", "ADDRESS", "PORT", "MATCH", "DESTINATION", "STATE")
	for _, it := range d.items("listeners") {
		host, port := addressOf(jsontree.Field(it.body, "address"))
		if host == "" && jsontree.Field(it.body, "internal_listener") != nil {
			host = "internal"
		}
		row := func(match, destination string) {
			grid.Cells(output.Cell{Text: it.name}, output.Cell{Text: host}, output.Cell{Text: port}, output.Cell{Text: match}, output.Cell{Text: destination}, stateCell(it.state))
		}
		chains, otherwise := jsontree.List(it.body, "filter_chains"), jsontree.Field(it.body, "default_filter_chain")
		for _, chain := range chains {
			match := listed(jsontree.List(it.body, "filter_chain_matcher", "matcher_list", "matchers"), jsontree.Text(chain, "name"))
			if match == "" {
				match = chainMatch(jsontree.Field(chain, "filter_chain_match"))
			}
			row(match, chainDestination(chain))
		}
		switch {
		case otherwise != nil && len(chains) > 0:
			row("default", chainDestination(otherwise))
		case otherwise != nil:
			row("all", chainDestination(otherwise))
		case len(chains) == 0:
			row("", "")
		}
	}
	grid.Print(p, "no listeners")
}

// listed is what a filter chain takes by the listener's table of addresses; empty: nothing, or there is none.
func listed(table []any, chain string) string {
	for _, of := range table {
		to := "to " + shorten(cidrs(jsontree.List(of, "predicate", "single_predicate", "custom_match", "typed_config", "cidr_ranges")))
		if jsontree.Text(of, "on_match", "action", "name") == chain {
			return to
		}
		ports, _ := jsontree.Field(of, "on_match", "matcher", "matcher_tree", "exact_match_map", "map").(map[string]any)
		for port, then := range ports {
			if jsontree.Text(then, "action", "name") == chain {
				return to + "; port " + port
			}
		}
	}
	return ""
}

func cidrs(ranges []any) string {
	cidr := func(r any) string { return jsontree.Text(r, "address_prefix") + "/" + jsontree.Text(r, "prefix_len") }
	return strings.Join(output.Map(ranges, cidr), ",")
}

// chainMatch is what a filter chain takes.
func chainMatch(match any) string {
	var all []string
	add := func(what, value string) {
		if value != "" {
			all = append(all, what+value)
		}
	}
	add("to ", cidrs(jsontree.List(match, "prefix_ranges")))
	add("port ", jsontree.Text(match, "destination_port"))
	add("", jsontree.Text(match, "transport_protocol"))
	add("SNI ", shorten(jsontree.Texts(jsontree.List(match, "server_names"))))
	add("ALPN ", jsontree.Texts(jsontree.List(match, "application_protocols")))
	if len(all) == 0 {
		return "all"
	}
	return strings.Join(all, "; ")
}

// chainDestination is where a filter chain sends what it takes.
func chainDestination(chain any) string {
	var bySNI bool
	for _, filter := range jsontree.List(chain, "filters") {
		config := jsontree.Field(filter, "typed_config")
		switch kind := jsontree.Text(config, "@type"); {
		case strings.HasSuffix(kind, ".SniCluster"):
			bySNI = true
		case strings.HasSuffix(kind, ".HttpConnectionManager"):
			if name := jsontree.Text(config, "rds", "route_config_name"); name != "" {
				return "route " + name
			}
			return inlineRoute(jsontree.Field(config, "route_config"))
		case strings.HasSuffix(kind, ".TcpProxy"):
			if bySNI {
				return "cluster named by SNI"
			}
			return "cluster " + targets(config)
		}
	}
	if filters := jsontree.List(chain, "filters"); len(filters) > 0 {
		return jsontree.Text(filters[len(filters)-1], "name")
	}
	return ""
}

// inlineRoute shows a route configuration that is a part of its listener by where it leads.
func inlineRoute(config any) string {
	var all []string
	for _, host := range jsontree.List(config, "virtual_hosts") {
		for _, route := range routesIn(host) {
			if to := routeTarget(route.body); !slices.Contains(all, to) {
				all = append(all, to)
			}
		}
	}
	return shorten(strings.Join(all, ","))
}

// targets are the clusters of a TCP proxy or of a route's action.
func targets(action any) string {
	if cluster := jsontree.Text(action, "cluster"); cluster != "" {
		return cluster
	}
	var all []string
	for _, c := range jsontree.List(action, "weighted_clusters", "clusters") {
		all = append(all, jsontree.Text(c, "name")+" "+jsontree.Text(c, "weight"))
	}
	return strings.Join(all, ", ")
}

func routeTable(p *output.Printer, d *dump, _ time.Time) {
	grid := output.NewGrid("NAME", "VIRTUAL HOST", "DOMAINS", "MATCH", "CLUSTER")
	for _, it := range d.items("routes") {
		for _, host := range jsontree.List(it.body, "virtual_hosts") {
			routes := routesIn(host)
			for _, route := range routes {
				grid.Row(it.name, jsontree.Text(host, "name"), shorten(jsontree.Texts(jsontree.List(host, "domains"))), strings.TrimSpace(routeMatch(jsontree.Field(route.body, "match"))+" "+route.methods), routeTarget(route.body))
			}
			if len(routes) == 0 {
				grid.Row(it.name, jsontree.Text(host, "name"), shorten(jsontree.Texts(jsontree.List(host, "domains"))), "", "")
			}
		}
	}
	grid.Print(p, "no routes")
}

// listedRoute is a route, and which methods it is for if not for all.
type listedRoute struct {
	body    any
	methods string
}

// routesIn are the routes of a virtual host. It may look at the method of a request first, and then at one of several lists.
func routesIn(host any) []listedRoute {
	var out []listedRoute
	add := func(routes []any, methods string) {
		for _, route := range routes {
			out = append(out, listedRoute{route, methods})
		}
	}
	add(jsontree.List(host, "routes"), "")
	for _, m := range jsontree.List(host, "matcher", "matcher_list", "matchers") {
		methods := jsontree.Text(m, "predicate", "single_predicate", "value_match", "safe_regex", "regex")
		if jsontree.Text(m, "on_match", "action", "name") == "websocket" {
			methods = "WebSocket"
		}
		add(jsontree.List(m, "on_match", "action", "typed_config", "routes"), methods)
	}
	add(jsontree.List(host, "matcher", "on_no_match", "action", "typed_config", "routes"), "")
	return out
}

// routeMatch is which requests a route takes: the path first, a prefix with a star, then what else is looked at.
func routeMatch(match any) string {
	path := ""
	switch {
	case jsontree.Text(match, "prefix") != "":
		path = jsontree.Text(match, "prefix") + "*"
	case jsontree.Text(match, "path") != "":
		path = jsontree.Text(match, "path")
	case jsontree.Text(match, "path_separated_prefix") != "":
		path = jsontree.Text(match, "path_separated_prefix") + "[/*]"
	case jsontree.Field(match, "safe_regex") != nil:
		path = "regex " + jsontree.Text(match, "safe_regex", "regex")
	}
	var also []string
	for _, key := range []string{"headers", "query_parameters"} {
		for _, m := range jsontree.List(match, key) {
			also = append(also, strings.TrimSuffix(strings.ReplaceAll(key, "_", " "), "s")+" "+jsontree.Text(m, "name"))
		}
	}
	return strings.TrimSpace(path + " " + strings.Join(also, ", "))
}

// routeTarget is what becomes of a request.
func routeTarget(route any) string {
	switch {
	case jsontree.Field(route, "redirect") != nil:
		return "redirect"
	case jsontree.Field(route, "direct_response") != nil:
		return "direct response " + jsontree.Text(route, "direct_response", "status")
	case jsontree.Text(route, "route", "cluster_header") != "":
		return "header " + jsontree.Text(route, "route", "cluster_header")
	}
	return targets(jsontree.Field(route, "route"))
}

func endpointTable(p *output.Printer, d *dump, _ time.Time) {
	grid := output.NewGrid("ENDPOINT", "STATUS", "OUTLIER CHECK", "CLUSTER", "ZONE", "PRIORITY", "WEIGHT")
	hosts := slices.Clone(d.Hosts)
	slices.SortStableFunc(hosts, func(a, b map[string]any) int {
		return strings.Compare(jsontree.Text(a, "name"), jsontree.Text(b, "name"))
	})
	for _, cluster := range hosts {
		for _, host := range jsontree.List(cluster, "host_statuses") {
			address, port := addressOf(jsontree.Field(host, "address"))
			if port != "" {
				address += ":" + port
			}
			zone := jsontree.Text(host, "locality", "region")
			if z := jsontree.Text(host, "locality", "zone"); z != "" {
				zone += "/" + z
			}
			priority := jsontree.Text(host, "priority")
			if priority == "" {
				priority = "0" // Envoy leaves it out
			}
			status, outlier := healthCells(jsontree.Field(host, "health_status"))
			grid.Cells(output.Cell{Text: address}, status, outlier, output.Cell{Text: jsontree.Text(cluster, "name")}, output.Cell{Text: zone}, output.Cell{Text: priority}, output.Cell{Text: jsontree.Text(host, "weight")})
		}
	}
	grid.Print(p, "no endpoints")
}

// healthCells are what Envoy was told or has found out of an endpoint, and whether it has ejected it for its errors.
func healthCells(health any) (status, outlier output.Cell) {
	status = output.Cell{Text: jsontree.Text(health, "eds_health_status"), Color: output.Green}
	switch {
	case jsontree.Text(health, "failed_active_health_check") == "true" || jsontree.Text(health, "failed_active_degraded_check") == "true":
		status = output.Cell{Text: "UNHEALTHY", Color: output.Red}
	case status.Text == "":
		status.Text = "HEALTHY" // told nothing, it takes it for that
	case status.Text != "HEALTHY":
		status.Color = output.Yellow
	}
	outlier = output.Cell{Text: "OK", Color: output.Green}
	if jsontree.Text(health, "failed_outlier_check") == "true" {
		outlier = output.Cell{Text: "EJECTED", Color: output.Red}
	}
	return status, outlier
}

func bootstrapTable(p *output.Printer, d *dump, _ time.Time) {
	grid := output.NewGrid("FIELD", "VALUE")
	for _, config := range d.Configs {
		b := jsontree.Field(config, "bootstrap")
		if b == nil {
			continue
		}
		version := jsontree.Field(b, "node", "user_agent_build_version", "version")
		admin, port := addressOf(jsontree.Field(b, "admin", "address"))
		if port != "" {
			admin += ":" + port
		}
		for _, row := range [][2]string{
			{"node", jsontree.Text(b, "node", "id")},
			{"cluster", jsontree.Text(b, "node", "cluster")},
			{"zone", jsontree.Text(b, "node", "locality", "zone")},
			{"version", versionOf(version)},
			{"admin", admin},
			{"clusters", jsontree.Texts(jsontree.List(b, "static_resources", "clusters"), "name")},
			{"listeners", jsontree.Texts(jsontree.List(b, "static_resources", "listeners"), "name")},
			{"last updated", jsontree.Text(config, "last_updated")},
		} {
			grid.Row(row[0], row[1])
		}
	}
	grid.Print(p, "no bootstrap")
}

// versionOf is a semantic version of Envoy's, which leaves zeros out.
func versionOf(v any) string {
	number := func(key string) string {
		if n := jsontree.Text(v, key); n != "" {
			return n
		}
		return "0"
	}
	if v == nil {
		return ""
	}
	return fmt.Sprintf("%s.%s.%s", number("major_number"), number("minor_number"), number("patch"))
}

// longestCell is how much of a list a cell of a table shows, in bytes; -o json has all of it.
const longestCell = 80

// shorten cuts a list "a,b,c" after the entry that fits last, and says how many follow.
func shorten(list string) string {
	if len(list) <= longestCell {
		return list
	}
	end := strings.LastIndexByte(list[:longestCell], ',')
	if end < 0 {
		return list // one long entry
	}
	return fmt.Sprintf("%s + %d more", list[:end], strings.Count(list[end:], ","))
}
