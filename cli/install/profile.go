package install

import (
	"regexp"

	"isthmus.dev/isthmus/deploy/chart"
)

// foundingArgument matches the control plane's arguments that create a federation.
var foundingArgument = regexp.MustCompile(`(?m)^ *- "--(federation|cluster)=(.+)"$`)

// adoptProfileFederation copies the names of a federation that only the profile declares into values, where install looks for
// them and upgrade keeps them. The flags replace those names. It reports whether it changed values.
func adoptProfileFederation(values map[string]any, documents []byte, flags founding) bool {
	names := map[string]string{}
	for _, match := range foundingArgument.FindAllSubmatch(documents, -1) {
		names[string(match[1])] = string(match[2])
	}
	own := declaredIn(values)
	if own.joinSecret != "" || names["federation"] == own.federation && names["cluster"] == own.cluster {
		return false
	}
	federation := map[string]any{"name": names["federation"], "cluster": names["cluster"]}
	if own.federation == "" && own.cluster == "" && flags.federation != "" {
		federation = map[string]any{"name": flags.federation, "cluster": flags.cluster}
	}
	if own.region == "" && flags.region != "" {
		federation["region"] = flags.region
	}
	chart.Merge(values, map[string]any{"federation": federation})
	return true
}
