package auth

import (
	"net/http"
)

// This file names the headers in which a page sends the secret that completes its session cookie.

const (
	// PageSecretHeader is the one that the page sends. Gateways and sidecars remove x-isthmus-* headers, so it lacks that prefix.
	PageSecretHeader = "Isthmus-Page-Secret"
)

// PageSecret returns the secret of a request, or "" if it has none.
func PageSecret(r *http.Request) string { return r.Header.Get(PageSecretHeader) }
