// Package drainadmin is the generated admin API for draining a cluster. It is internal, so that its Go names can change.
package drainadmin
