// Apicheck prints the incompatible changes between the importable Go packages of two checkouts, and fails if there are any.
// It is apidiff, except that it follows a type that moved to another package and left an alias: apidiff reports that as
// a break, although programs compile as before, and then does not compare the type's fields and methods.
//
//	apicheck OLD_DIR NEW_DIR
package main

import (
	"fmt"
	"go/types"
	"log"
	"os"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/packages"
)

// moved maps internal packages whose types appear in released signatures to their present paths.
// No other module can name such a type, so its path is not part of the API.
var moved = map[string]string{"/internal/cli/draft": "/config/draft"}

func main() {
	log.SetFlags(0)
	if len(os.Args) != 3 {
		log.Fatal("usage: apicheck OLD_DIR NEW_DIR")
	}
	// The old checkout may need a module that its go.mod does not list.
	old, now := load(os.Args[1], "-mod=mod"), load(os.Args[2])
	for _, p := range old.Packages {
		if to, ok := moved[strings.TrimPrefix(p.Path(), old.Path)]; ok {
			*p = *types.NewPackage(old.Path+to, p.Name())
		}
	}
	old.Packages = slices.DeleteFunc(old.Packages, func(p *types.Package) bool {
		return p.Name() == "main" || strings.Contains(p.Path()+"/", "/internal/") || strings.HasPrefix(p.Path(), old.Path+"/test/")
	})
	for _, p := range now.Packages {
		if i := slices.IndexFunc(old.Packages, func(o *types.Package) bool { return o.Path() == p.Path() }); i >= 0 {
			followAliases(old.Packages[i], p)
		}
	}
	changes := slices.DeleteFunc(apidiff.ModuleChanges(old, now).Changes, func(c apidiff.Change) bool { return c.Compatible })
	for _, c := range changes {
		fmt.Println("-", c.Message)
	}
	if len(changes) > 0 {
		os.Exit(1)
	}
}

func load(dir string, flags ...string) *apidiff.Module {
	loaded, err := packages.Load(&packages.Config{Dir: dir, BuildFlags: flags, Mode: packages.NeedName | packages.NeedTypes | packages.NeedModule}, "./...")
	if err != nil || len(loaded) == 0 || packages.PrintErrors(loaded) > 0 {
		log.Fatalf("apicheck: cannot load the packages in %s: %v", dir, err)
	}
	module := &apidiff.Module{Path: loaded[0].Module.Path}
	for _, p := range loaded {
		module.Packages = append(module.Packages, p.Types)
	}
	return module
}

// followAliases treats each type that old defined, and for which now has an alias, as if now defined it.
func followAliases(old, now *types.Package) {
	for _, name := range old.Scope().Names() {
		was, _ := old.Scope().Lookup(name).(*types.TypeName)
		is, _ := now.Scope().Lookup(name).(*types.TypeName)
		if was == nil || is == nil || was.IsAlias() || !is.IsAlias() {
			continue
		}
		if target, ok := types.Unalias(is.Type()).(*types.Named); ok {
			*target.Obj() = *types.NewTypeName(target.Obj().Pos(), now, name, target)
		}
	}
}
