package xdsname

import "strings"

// The access logs that Envoy sends to the agent.
const (
	// SlotLog has each connection to a gateway, with the slot that it is for. It also has the connections that failed, and those
	// of direct slots that are late.
	SlotLog = "slots"
	// AttemptLog has the attempts of HTTP requests that may have reached no application, or have waited for a new connection.
	AttemptLog = "attempts"
	// ImportLog has an edge proxy's connections to imports, in batches of a second. A connection is reported when it is
	// established, when it ends or fails, and every 20 s in between.
	ImportLog = "imports"
)

// Fields of their entries.
const (
	// UpstreamTag, in AttemptLog, has the endpoint, its remote address and the protocol, separated by spaces.
	UpstreamTag = "upstream"
	// UnreachedHeader, in AttemptLog, is resilience.UnreachedHeader. The agent does not link that package.
	UnreachedHeader = "x-isthmus-unreached"
	// CloseTag, in the entry of a TCP connection, is the reason for which Envoy closed it.
	CloseTag = "close"
)

// A joined tag's name lists the names of its parts. Its value has a separator that no header value can contain.
const nameSeparator, valueSeparator = "_and_", "\x1f"

// JoinTags returns one tag of a statistic that stands for several. Only the last value may contain the separator.
func JoinTags(names, values []string) (name, value string) {
	return strings.Join(names, nameSeparator), strings.Join(values, valueSeparator)
}

// SplitTag adds a tag of Envoy's to tags, or its parts if it is a result of [JoinTags].
func SplitTag(tags map[string]string, name, value string) {
	names := strings.Split(name, nameSeparator)
	for i, part := range strings.SplitN(value, valueSeparator, len(names)) {
		tags[names[i]] = part
	}
}
