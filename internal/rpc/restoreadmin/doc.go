// Package restoreadmin is the generated admin API for confirming a restore. It is internal, so that its Go names can change.
package restoreadmin
