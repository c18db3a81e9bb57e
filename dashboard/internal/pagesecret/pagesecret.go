// Package pagesecret names the headers in which a page sends the secret that completes its session cookie.
package pagesecret

import (
	"cmp"
	"net/http"
)

const (
	// Header is the one that the page sends. Gateways and sidecars remove x-isthmus-* headers, so it lacks that prefix.
	Header = "Isthmus-Page-Secret"
	// Former is the header of release 0.3.0, which works only without a mesh proxy in between.
	Former = "X-Isthmus-Secret"
)

// Of returns the secret of a request, or "" if it has none.
func Of(r *http.Request) string { return cmp.Or(r.Header.Get(Header), r.Header.Get(Former)) }
