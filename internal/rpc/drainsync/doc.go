// Package drainsync is the generated API by which a member previews its drain at the others.
package drainsync
