package draft

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"isthmus.dev/isthmus/mesh/redact"
)

// subjects are the words for the fields of a match in both APIs. A word that ends in a space is followed by a name.
var subjects = map[string]string{
	"uri": "path", "authority": "host", "sniHosts": "SNI", "gateways": "gateway", "destinationSubnets": "destination",
	"sourceNamespace": "client namespace", "sourceLabels": "client label ",
	"headers": "header ", "withoutHeaders": "no header ", "queryParams": "query parameter ",
}

// verbs are the words for the ways to compare a value.
var verbs = map[string]string{"prefix": "starts with", "PathPrefix": "is under", "regex": "matches", "RegularExpression": "matches"}

// describeMatches counts the alternative matches of a route, and describes them without credentials. It returns zeros if one of
// them matches every request.
func describeMatches(matches []map[string]any) (int, string) {
	var alternatives []string
	for _, match := range matches {
		var all []string
		for _, field := range slices.Sorted(maps.Keys(match)) {
			all = append(all, conditions(cmp.Or(subjects[field], field), match[field])...)
		}
		all = slices.DeleteFunc(all, func(c string) bool { return c == "path starts with /" || c == "path is under /" })
		if len(all) == 0 {
			return 0, ""
		}
		alternatives = append(alternatives, strings.Join(all, " and "))
	}
	return len(alternatives), strings.Join(alternatives, ", or ")
}

// conditions describes one field of a match.
func conditions(subject string, value any) (out []string) {
	if subject == "name" || subject == "statPrefix" || subject == "ignoreUriCase" {
		return nil
	}
	if !strings.HasSuffix(subject, " ") {
		return []string{subject + " " + comparison(subject, value)}
	}
	byName, _ := value.(map[string]any)
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		out = append(out, subject+name+" "+redact.Value(name, comparison(subject, byName[name])))
	}
	list, _ := value.([]any) // the Gateway API's form
	for _, item := range list {
		named, _ := item.(map[string]any)
		name := fmt.Sprint(named["name"])
		out = append(out, subject+name+" "+redact.Value(name, comparison(subject, item)))
	}
	return out
}

// comparison describes what a value must be.
func comparison(subject string, value any) string {
	switch v := value.(type) {
	case []any:
		return "is one of " + fmt.Sprint(v)
	case map[string]any:
		for _, how := range []string{"exact", "prefix", "regex"} {
			if v[how] != nil {
				return fmt.Sprint(cmp.Or(verbs[how], "is"), " ", v[how])
			}
		}
		how, _ := v["type"].(string)
		switch {
		case subject == "path":
			return fmt.Sprint(cmp.Or(verbs[cmp.Or(how, "PathPrefix")], "is"), " ", cmp.Or(v["value"], "/"))
		case subject == "method": // of a GRPCRoute
			return fmt.Sprint(cmp.Or(verbs[how], "is"), " ", cmp.Or(v["service"], "*"), "/", cmp.Or(v["method"], "*"))
		case v["value"] == nil:
			return "is present"
		}
		return fmt.Sprint(cmp.Or(verbs[how], "is"), " ", v["value"])
	}
	return fmt.Sprint("is ", value)
}
