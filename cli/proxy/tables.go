package proxy

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"isthmus.dev/isthmus/cli/command"
	"isthmus.dev/isthmus/internal/terminal"
	"isthmus.dev/isthmus/xds/xdsname"
)

func clusterTable(p *terminal.Printer, d *dump, _ time.Time) {
	grid := terminal.NewGrid("HOST", "PORT", "SUBSET", "DIRECTION", "TYPE", "STATE")
	for _, it := range d.items("clusters") {
		c, kind := parseCluster(it.name), command.JSONText(it.body, "type")
		if kind == "" {
			kind = command.JSONText(it.body, "cluster_type", "name")
		}
		if kind == "" {
			kind = "STATIC" // Envoy's default, which it leaves out
		}
		grid.Cells(terminal.Cell{Text: c.host}, terminal.Cell{Text: c.port}, terminal.Cell{Text: c.subset}, terminal.Cell{Text: c.direction}, terminal.Cell{Text: kind}, stateCell(it.state))
	}
	grid.Print(p, "no clusters")
}

// stateCell shows what is not in use as it should be.
func stateCell(state string) terminal.Cell {
	switch state {
	case "warming", "draining":
		return terminal.Cell{Text: state, Color: terminal.Yellow}
	case "refused":
		return terminal.Cell{Text: state, Color: terminal.Red}
	}
	return terminal.Cell{Text: state}
}

func listenerTable(p *terminal.Printer, d *dump, _ time.Time) {
	grid := terminal.NewGrid("NAME", "ADDRESS", "PORT", "MATCH", "DESTINATION", "STATE")
	for _, it := range d.items("listeners") {
		host, port := addressOf(command.JSONField(it.body, "address"))
		if host == "" && command.JSONField(it.body, "internal_listener") != nil {
			host = "internal"
		}
		row := func(match, destination string) {
			grid.Cells(terminal.Cell{Text: it.name}, terminal.Cell{Text: host}, terminal.Cell{Text: port}, terminal.Cell{Text: match}, terminal.Cell{Text: destination}, stateCell(it.state))
		}
		chains, otherwise := command.JSONList(it.body, "filter_chains"), command.JSONField(it.body, "default_filter_chain")
		for _, chain := range chains {
			if strings.HasPrefix(command.JSONText(chain, "name"), xdsname.ManagerPrefix) {
				continue
			}
			match := listed(command.JSONList(it.body, "filter_chain_matcher", "matcher_list", "matchers"), command.JSONText(chain, "name"))
			if match == "" {
				match = chainMatch(command.JSONField(chain, "filter_chain_match"))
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
		to := "to " + shorten(cidrs(command.JSONList(of, "predicate", "single_predicate", "custom_match", "typed_config", "cidr_ranges")))
		if command.JSONText(of, "on_match", "action", "name") == chain {
			return to
		}
		ports, _ := command.JSONField(of, "on_match", "matcher", "matcher_tree", "exact_match_map", "map").(map[string]any)
		for port, then := range ports {
			if command.JSONText(then, "action", "name") == chain {
				return to + "; port " + port
			}
		}
	}
	return ""
}

func cidrs(ranges []any) string {
	cidr := func(r any) string {
		return command.JSONText(r, "address_prefix") + "/" + command.JSONText(r, "prefix_len")
	}
	return strings.Join(terminal.Map(ranges, cidr), ",")
}

// chainMatch is what a filter chain takes.
func chainMatch(match any) string {
	var all []string
	add := func(what, value string) {
		if value != "" {
			all = append(all, what+value)
		}
	}
	add("to ", cidrs(command.JSONList(match, "prefix_ranges")))
	add("port ", command.JSONText(match, "destination_port"))
	add("", command.JSONText(match, "transport_protocol"))
	add("SNI ", shorten(command.JSONTexts(command.JSONList(match, "server_names"))))
	add("ALPN ", command.JSONTexts(command.JSONList(match, "application_protocols")))
	if len(all) == 0 {
		return "all"
	}
	return strings.Join(all, "; ")
}

// chainDestination is where a filter chain sends what it takes.
func chainDestination(chain any) string {
	var bySNI bool
	for _, filter := range command.JSONList(chain, "filters") {
		if rest, ok := strings.CutPrefix(command.JSONText(filter, "name"), xdsname.ManagerPrefix); ok {
			_, routes, _ := strings.Cut(rest, "|")
			return "route " + routes
		}
		config := command.JSONField(filter, "typed_config")
		switch kind := command.JSONText(config, "@type"); {
		case strings.HasSuffix(kind, ".SniCluster"):
			bySNI = true
		case strings.HasSuffix(kind, ".HttpConnectionManager"):
			if name := command.JSONText(config, "rds", "route_config_name"); name != "" {
				return "route " + name
			}
			return inlineRoute(command.JSONField(config, "route_config"))
		case strings.HasSuffix(kind, ".TcpProxy"):
			if bySNI {
				return "cluster named by SNI"
			}
			return "cluster " + targets(config)
		}
	}
	if filters := command.JSONList(chain, "filters"); len(filters) > 0 {
		return command.JSONText(filters[len(filters)-1], "name")
	}
	return ""
}

// inlineRoute shows a route configuration that is a part of its listener by where it leads.
func inlineRoute(config any) string {
	var all []string
	for _, host := range command.JSONList(config, "virtual_hosts") {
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
	if cluster := command.JSONText(action, "cluster"); cluster != "" {
		return cluster
	}
	var all []string
	for _, c := range command.JSONList(action, "weighted_clusters", "clusters") {
		all = append(all, command.JSONText(c, "name")+" "+command.JSONText(c, "weight"))
	}
	return strings.Join(all, ", ")
}

func routeTable(p *terminal.Printer, d *dump, _ time.Time) {
	grid := terminal.NewGrid("NAME", "VIRTUAL HOST", "DOMAINS", "MATCH", "CLUSTER")
	for _, it := range d.items("routes") {
		for _, host := range command.JSONList(it.body, "virtual_hosts") {
			routes := routesIn(host)
			for _, route := range routes {
				grid.Row(it.name, command.JSONText(host, "name"), shorten(command.JSONTexts(command.JSONList(host, "domains"))), strings.TrimSpace(routeMatch(command.JSONField(route.body, "match"))+" "+route.methods), routeTarget(route.body))
			}
			if len(routes) == 0 {
				grid.Row(it.name, command.JSONText(host, "name"), shorten(command.JSONTexts(command.JSONList(host, "domains"))), "", "")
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
	add(command.JSONList(host, "routes"), "")
	for _, m := range command.JSONList(host, "matcher", "matcher_list", "matchers") {
		methods := command.JSONText(m, "predicate", "single_predicate", "value_match", "safe_regex", "regex")
		if command.JSONText(m, "on_match", "action", "name") == "websocket" {
			methods = "WebSocket"
		}
		add(command.JSONList(m, "on_match", "action", "typed_config", "routes"), methods)
	}
	add(command.JSONList(host, "matcher", "on_no_match", "action", "typed_config", "routes"), "")
	return out
}

// routeMatch is which requests a route takes: the path first, a prefix with a star, then what else is looked at.
func routeMatch(match any) string {
	path := ""
	switch {
	case command.JSONText(match, "prefix") != "":
		path = command.JSONText(match, "prefix") + "*"
	case command.JSONText(match, "path") != "":
		path = command.JSONText(match, "path")
	case command.JSONText(match, "path_separated_prefix") != "":
		path = command.JSONText(match, "path_separated_prefix") + "[/*]"
	case command.JSONField(match, "safe_regex") != nil:
		path = "regex " + command.JSONText(match, "safe_regex", "regex")
	}
	var also []string
	for _, key := range []string{"headers", "query_parameters"} {
		for _, m := range command.JSONList(match, key) {
			also = append(also, strings.TrimSuffix(strings.ReplaceAll(key, "_", " "), "s")+" "+command.JSONText(m, "name"))
		}
	}
	return strings.TrimSpace(path + " " + strings.Join(also, ", "))
}

// routeTarget is what becomes of a request.
func routeTarget(route any) string {
	switch {
	case command.JSONField(route, "redirect") != nil:
		return "redirect"
	case command.JSONField(route, "direct_response") != nil:
		return "direct response " + command.JSONText(route, "direct_response", "status")
	case command.JSONText(route, "route", "cluster_header") != "":
		return "header " + command.JSONText(route, "route", "cluster_header")
	}
	return targets(command.JSONField(route, "route"))
}

func endpointTable(p *terminal.Printer, d *dump, _ time.Time) {
	grid := terminal.NewGrid("ENDPOINT", "STATUS", "OUTLIER CHECK", "CLUSTER", "ZONE", "PRIORITY", "WEIGHT")
	hosts := slices.Clone(d.Hosts)
	slices.SortStableFunc(hosts, func(a, b map[string]any) int {
		return strings.Compare(command.JSONText(a, "name"), command.JSONText(b, "name"))
	})
	for _, cluster := range hosts {
		for _, host := range command.JSONList(cluster, "host_statuses") {
			address, port := addressOf(command.JSONField(host, "address"))
			if port != "" {
				address += ":" + port
			}
			zone := command.JSONText(host, "locality", "region")
			if z := command.JSONText(host, "locality", "zone"); z != "" {
				zone += "/" + z
			}
			priority := command.JSONText(host, "priority")
			if priority == "" {
				priority = "0" // Envoy leaves it out
			}
			status, outlier := healthCells(command.JSONField(host, "health_status"))
			grid.Cells(terminal.Cell{Text: address}, status, outlier, terminal.Cell{Text: command.JSONText(cluster, "name")}, terminal.Cell{Text: zone}, terminal.Cell{Text: priority}, terminal.Cell{Text: command.JSONText(host, "weight")})
		}
	}
	grid.Print(p, "no endpoints")
}

// healthCells are what Envoy was told or has found out of an endpoint, and whether it has ejected it for its errors.
func healthCells(health any) (status, outlier terminal.Cell) {
	status = terminal.Cell{Text: command.JSONText(health, "eds_health_status"), Color: terminal.Green}
	switch {
	case command.JSONText(health, "failed_active_health_check") == "true" || command.JSONText(health, "failed_active_degraded_check") == "true":
		status = terminal.Cell{Text: "UNHEALTHY", Color: terminal.Red}
	case status.Text == "":
		status.Text = "HEALTHY" // told nothing, it takes it for that
	case status.Text != "HEALTHY":
		status.Color = terminal.Yellow
	}
	outlier = terminal.Cell{Text: "OK", Color: terminal.Green}
	if command.JSONText(health, "failed_outlier_check") == "true" {
		outlier = terminal.Cell{Text: "EJECTED", Color: terminal.Red}
	}
	return status, outlier
}

func bootstrapTable(p *terminal.Printer, d *dump, _ time.Time) {
	grid := terminal.NewGrid("FIELD", "VALUE")
	for _, config := range d.Configs {
		b := command.JSONField(config, "bootstrap")
		if b == nil {
			continue
		}
		version := command.JSONField(b, "node", "user_agent_build_version", "version")
		admin, port := addressOf(command.JSONField(b, "admin", "address"))
		if port != "" {
			admin += ":" + port
		}
		for _, row := range [][2]string{
			{"node", command.JSONText(b, "node", "id")},
			{"cluster", command.JSONText(b, "node", "cluster")},
			{"zone", command.JSONText(b, "node", "locality", "zone")},
			{"version", versionOf(version)},
			{"admin", admin},
			{"clusters", command.JSONTexts(command.JSONList(b, "static_resources", "clusters"), "name")},
			{"listeners", command.JSONTexts(command.JSONList(b, "static_resources", "listeners"), "name")},
			{"last updated", command.JSONText(config, "last_updated")},
		} {
			grid.Row(row[0], row[1])
		}
	}
	grid.Print(p, "no bootstrap")
}

// versionOf is a semantic version of Envoy's, which leaves zeros out.
func versionOf(v any) string {
	number := func(key string) string {
		if n := command.JSONText(v, key); n != "" {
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
