// Package fakes has servers that stand in for third parties in tests: a JWT issuer, a SPIFFE partner and an API server for
// Secrets.
package fakes
