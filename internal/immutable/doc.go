// Package immutable has persistent maps, and functions that change or compare values without modifying what they share.
package immutable
