// Package admission decides which clients an export admits, so that a caller's proxy can avoid clusters that would deny it.
package admission
