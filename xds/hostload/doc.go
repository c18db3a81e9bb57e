// Package hostload has the formats with which a sidecar loads a host at its first use. The translator writes them and the
// agent reads them.
package hostload
