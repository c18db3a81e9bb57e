// Package history retains earlier snapshots within a memory limit, and reports what changed between them.
package history
