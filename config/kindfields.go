package config

// Fields returns the paths of the kind's supported fields, without list indexes and map keys. A path that ends in ".*" includes
// everything below it.
func (k Kind) Fields() []string {
	var out []string
	for _, f := range kinds()[k.Name].support.table {
		out = append(out, f.path)
	}
	return out
}
