// Command ifinit prints each if statement whose initializer does something of its own, such as
// "if time.Sleep(d); !open". A declaration is fine, and so is assigning a call's error to err.
//
//	ifinit <FILE-NAMES
package main

import (
	"bufio"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
)

func main() {
	for names := bufio.NewScanner(os.Stdin); names.Scan(); {
		found, err := find(names.Text(), nil)
		if err != nil {
			fmt.Fprintln(os.Stderr, "ifinit: error:", err)
			os.Exit(1)
		}
		for _, position := range found {
			fmt.Printf("%s: move this statement out of the if (ifinit)\n", position)
		}
	}
}

// find takes its arguments as [parser.ParseFile] does.
func find(name string, source any) (found []token.Position, err error) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, name, source, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil || ast.IsGenerated(file) {
		return nil, err
	}
	for node := range ast.Preorder(file) {
		if statement, ok := node.(*ast.IfStmt); ok && statement.Init != nil && !allowed(statement.Init) {
			found = append(found, files.Position(statement.Init.Pos()))
		}
	}
	return found, nil
}

func allowed(init ast.Stmt) bool {
	assignment, ok := init.(*ast.AssignStmt)
	if !ok {
		return false
	}
	last, _ := assignment.Lhs[len(assignment.Lhs)-1].(*ast.Ident)
	return assignment.Tok == token.DEFINE || len(assignment.Rhs) == 1 && last != nil && last.Name == "err"
}
