// Command tstypes prints the TypeScript types of the JSON that the exported types of some Go packages encode to.
//
//	tstypes PACKAGE...
package main

import (
	"fmt"
	"os"

	"github.com/coder/guts"
	"github.com/coder/guts/config"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "tstypes: error:", err)
		os.Exit(1)
	}
}

func run(packages []string) error {
	parser, err := guts.NewGolangParser()
	if err != nil {
		return err
	}
	parser.IncludeCustomDeclaration(config.StandardMappings())
	if err := parser.ExcludeCustom("untyped string", "untyped int", "untyped float"); err != nil { // constants are no JSON
		return err
	}
	for _, path := range packages {
		if err := parser.IncludeGenerate(path); err != nil {
			return err
		}
	}
	for path, p := range parser.Pkgs {
		if len(p.Errors) > 0 { // the library would write "any" for what it cannot resolve
			return fmt.Errorf("package %s does not compile: %w", path, p.Errors[0])
		}
	}
	types, err := parser.ToTypescript()
	if err != nil {
		return err
	}
	types.ApplyMutations(config.EnumAsTypes, config.ExportTypes, config.SimplifyOptional)
	text, err := types.Serialize()
	if err != nil {
		return err
	}
	_, err = fmt.Print(text)
	return err
}
