// Package accesslog has the formats of access logs, and the entries that Envoy reports.
package accesslog
