package rule

// BackendTLS makes Gateway API gateways originate TLS to the ports of Services.
type BackendTLS struct {
	Origin
	// Since is the object's age, see [mesh.CompareAge].
	Since int64
	// Targets are Services of the object's namespace. Only Origin, Host and Section are set.
	Targets []Parent
	// TLS lacks the CAs of CARefs. It is nil for a stored object with errors, whose targets get no traffic.
	TLS *ClientTLS
	// CARefs name the objects that hold the CAs. Without any, the system CAs apply.
	CARefs []Reference
}

// WithTLS returns the rules with TLS settings for some Service ports, which take precedence over those of every policy.
func (e Effective) WithTLS(ports map[uint32]*ClientTLS) Effective {
	e.tls = ports
	return e
}
