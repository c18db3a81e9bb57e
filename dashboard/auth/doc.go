// Package auth decides who may open the dashboard: local sessions, Kubernetes tokens and OIDC.
package auth
