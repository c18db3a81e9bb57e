// Package command has what all commands share: global flags, input files, the admin client and the printing of findings and
// checks.
package command
