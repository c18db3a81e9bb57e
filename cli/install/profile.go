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
	chart.Merge(values, map[string]any{"federation": federation})
	return true
}

// adoptRegion copies --region into values, so that it also applies to a later join. It leaves the region of a declared
// membership, which the flag may not contradict. It reports whether it changed values.
func adoptRegion(values map[string]any, region string) bool {
	if own := declaredIn(values); region == "" || own.declared && own.region != "" {
		return false
	}
	chart.Merge(values, map[string]any{"federation": map[string]any{"region": region}})
	return true
}
