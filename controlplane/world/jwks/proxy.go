package jwks

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"time"
)

// lookupWithin limits the local lookup of a name that the proxy will resolve. DNS servers may drop queries for external names.
const lookupWithin = time.Second

// numericHost matches what a proxy may read as an IPv4 address although Go does not, such as 2130706433 or 0x7f.1.
var numericHost = regexp.MustCompile(`(?i)(^|\.)([0-9]+|0x[0-9a-f]*)\.?$`)

// getExternal is get for an https URL. It uses the environment's proxy, if any, and dials directly if that fails. ctx must
// have a deadline.
func (f fetcher) getExternal(ctx context.Context, at string) (body []byte, next, problem string) {
	target, err := url.Parse(at)
	if err != nil {
		return get(ctx, f.client, at)
	}
	proxy, err := f.proxy(&http.Request{URL: target})
	if err != nil || proxy == nil {
		return get(ctx, f.client, at)
	}
	deadline, _ := ctx.Deadline()
	attempt, cancel := context.WithTimeout(ctx, time.Until(deadline)*2/3)
	defer cancel()
	if f.forbidden(attempt, target.Hostname()) {
		return nil, "", reason(errRefused)
	}
	// This client dials only the proxy, which the administrator has chosen and which may listen on loopback.
	client, transport := *f.client, f.client.Transport.(*http.Transport).Clone()
	transport.Proxy, transport.DialContext = http.ProxyURL(proxy), nil
	client.Transport = transport
	body, next, proxied := get(attempt, &client, at)
	if proxied == "" {
		return body, next, ""
	}
	body, next, problem = get(ctx, f.client, at)
	if problem != "" {
		problem = fmt.Sprintf("through the proxy %s, %s; without it, %s", proxy.Host, proxied, problem)
	}
	return body, next, problem
}

// forbidden reports whether a host is a refused address, or resolves to one here. A name that only the proxy can resolve is not.
func (f fetcher) forbidden(ctx context.Context, host string) bool {
	if address, err := netip.ParseAddr(host); err == nil {
		return f.refused(address)
	}
	if numericHost.MatchString(host) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, lookupWithin)
	defer cancel()
	addresses, _ := f.lookup(ctx, "ip", host) // none after an error
	return slices.ContainsFunc(addresses, f.refused)
}
