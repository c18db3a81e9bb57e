package command

import (
	"errors"
	"strconv"

	"github.com/spf13/cobra"
)

// DryRunFlag adds --dry-run to a command. Besides true and false, it accepts kubectl's values server, client and none.
func DryRunFlag(c *cobra.Command, value *bool, usage string) {
	c.Flags().VarPF((*dryRun)(value), "dry-run", "", usage).NoOptDefVal = "true"
}

type dryRun bool

func (d *dryRun) String() string   { return strconv.FormatBool(bool(*d)) }
func (d *dryRun) Type() string     { return "bool" }
func (d *dryRun) IsBoolFlag() bool { return true }

func (d *dryRun) Set(text string) error {
	on, err := strconv.ParseBool(text)
	if err != nil && text != "server" && text != "client" && text != "none" {
		return errors.New("expected true, false, server, client or none")
	}
	*d = dryRun(on || text == "server" || text == "client")
	return nil
}
