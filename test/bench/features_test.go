package bench

import "slices"

// features are removed from a replay one after another, so their costs add up to the difference from the static chain.
var features = []struct {
	name   string
	remove func(r *replay)
}{
	{"metrics", func(r *replay) { r.removeNamed("isthmus.count") }},
	{"denial-metrics", func(r *replay) { r.removeNamed("isthmus.denials") }},
	{"tracer", func(r *replay) { r.removeFields("tracing") }},
	{"idle-loggers", func(r *replay) { r.removeFields("access_log", "access_log_options") }},
	{"cluster-check", func(r *replay) {
		r.removeNamed("envoy.filters.http.rbac")
		r.removeFields("typed_per_filter_config", "filter_state")
	}},
	{"filter-state", func(r *replay) { r.removeNamed("envoy.filters.http.set_filter_state") }},
	{"header-mutations", func(r *replay) {
		r.removeFields("early_header_mutation_extensions", "request_headers_to_add", "request_headers_to_remove", "response_headers_to_remove")
	}},
	{"xfcc", func(r *replay) { r.removeFields("forward_client_cert_details", "set_current_client_cert_details") }},
	{"disabled-filters", func(r *replay) {
		r.removeItems(func(o object) bool { return o["disabled"] == true })
		r.removeFields("upstream_http_filters")
	}},
	{"method-matcher", func(r *replay) {
		host := r.Client.virtualHost()
		host["routes"] = at(host, "matcher", "matcher_list", "matchers", 1, "on_match", "action", "typed_config", "routes") // 0 is for WebSockets
		delete(host, "matcher")
	}},
	{"retries", func(r *replay) { r.removeFields("retry_policy", "include_request_attempt_count", "outlier_detection") }},
	{"timers-paths", func(r *replay) {
		r.removeFields("request_headers_timeout", "connection_keepalive", "idle_timeout", "normalize_path")
	}},
	{"envoy-statistics", func(r *replay) {
		for _, s := range []replaySide{r.Client, r.Server} {
			filters := s.manager()["http_filters"].([]any)
			at(filters, len(filters)-1, "typed_config").(object)["dynamic_stats"] = false
		}
	}},
	{"internal-listener", func(r *replay) { r.Egress, r.Gateway = nil, nil }},
	{"request-deferral", func(r *replay) { r.removeFields("http.max_requests_per_io_cycle") }},
}

func (r *replay) walk(visit func(object)) {
	for _, s := range []replaySide{r.Client, r.Server} {
		walk([]any{s.Bootstrap, s.Listener, s.Routes, s.Cluster}, visit)
	}
}

func (r *replay) removeFields(names ...string) {
	r.walk(func(o object) {
		for _, name := range names {
			delete(o, name)
		}
	})
}

// removeItems removes the matching objects from all lists.
func (r *replay) removeItems(matches func(object) bool) {
	r.walk(func(o object) {
		for key, v := range o {
			if list, ok := v.([]any); ok {
				o[key] = slices.DeleteFunc(list, func(item any) bool { o, ok := item.(object); return ok && matches(o) })
			}
		}
	})
}

func (r *replay) removeNamed(name string) {
	r.removeItems(func(o object) bool { return o["name"] == name })
}
