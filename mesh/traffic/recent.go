package traffic

// Recent is a series of calls that a sidecar has received, as its agent remembers it. A control plane that has lost its metrics
// learns the sidecar's clients from these. Their JSON is a wire format.
type Recent struct {
	Series Series
	// Requests, Opened and Denied report which kinds of calls the series has ever had. The agent does not know how many were recent.
	Requests, Opened, Denied bool `json:",omitempty"`
	// IdleMs is the time since the series last changed.
	IdleMs int64
}
