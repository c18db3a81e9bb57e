package view

// Standing is what every page says of the cluster that it was asked of.
type Standing struct {
	Cluster    string `json:"cluster"`
	Federation string `json:"federation"`
	Role       string `json:"role"`
	Region     string `json:"region"`
	Ready      bool   `json:"ready"`
	Version    string `json:"version"`
	// Past is what can be looked back at; null: nothing.
	Past   *Past `json:"past"`
	Writes bool  `json:"writes"` // this dashboard may change something
	// Asked is how many other clusters tell of their calls, how often, and what comes of it.
	Asked          uint32  `json:"asked"`
	PeriodSeconds  float64 `json:"periodSeconds"`
	BytesPerSecond float64 `json:"bytesPerSecond"`
}

// Members is what every page needs to know about the federation: banners, cluster states and cluster colours come from it.
// It has no ages or rates, so it is sent again only when a state changes.
type Members struct {
	Clusters []MemberState `json:"clusters"` // sorted by name
	// Rotation is the phase of the root CA rotation in progress, or empty.
	Rotation string `json:"rotation"`
	// Target is the CLI flags that select this control plane.
	Target []string `json:"target"`
}

// MemberState is one of Members.
type MemberState struct {
	Name  string `json:"name"`
	State string `json:"state"` // as in isthmus cluster list
	// Condition is State as pages name it.
	Condition string `json:"condition"`
	Health    Health `json:"health"`
	Drained   bool   `json:"drained"`
	// Services is the number of services with endpoints, visible to this cluster or not. It is null until the member reports it.
	Services *uint32 `json:"services"`
}
