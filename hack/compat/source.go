package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	metricName = regexp.MustCompile(`^(isthmus|istio)(_[a-z0-9]+){2,}$`)
	apiPath    = regexp.MustCompile(`^/api/[\w/{}.]+[^/]$`)
	// notProduct are the directories whose source is no interface.
	notProduct = []string{".git", ".tools", ".cache", "hack", "test", "testdata", "docs", "node_modules", "meshtest", "archtest"}
)

// sourceLines lists the JSON objects, HTTP routes and metric names in the product's Go source.
func sourceLines(tree string) ([]string, error) {
	packages := map[string][]*ast.File{}
	err := filepath.WalkDir(tree, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != tree && slices.Contains(notProduct, d.Name()):
			return filepath.SkipDir
		case !strings.HasSuffix(path, ".go"), strings.HasSuffix(path, "_test.go"), strings.HasSuffix(path, ".pb.go"):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		packages[filepath.Dir(path)] = append(packages[filepath.Dir(path)], file)
		return err
	})
	if err != nil {
		return nil, err
	}
	var lines []string
	for _, files := range packages {
		lines = append(lines, packageLines(files)...)
	}
	return lines, nil
}

func packageLines(files []*ast.File) (lines []string) {
	constants := constantsOf(files)
	for _, file := range files {
		ast.Inspect(file, func(node ast.Node) bool {
			switch node := node.(type) {
			case *ast.ValueSpec:
				_, target := node.Type.(*ast.StructType) // "var x struct{…}" is where input is decoded to, not an output
				return !target
			case *ast.StructType:
				if fields := jsonFields(node); len(fields) > 0 {
					lines = append(lines, "json "+strings.Join(fields, " "))
				}
			case *ast.CallExpr:
				method, _ := node.Fun.(*ast.SelectorExpr)
				if method != nil && (method.Sel.Name == "Handle" || method.Sel.Name == "HandleFunc") && len(node.Args) == 2 {
					if pattern, ok := text(node.Args[0], constants); ok {
						lines = append(lines, "route "+pattern)
					}
				}
			case *ast.KeyValueExpr: // a row in a table of routes
				key, _ := node.Key.(*ast.Ident)
				if pattern, ok := text(node.Value, constants); ok && key != nil && key.Name == "pattern" && strings.Contains(pattern, " /") {
					lines = append(lines, "route "+pattern)
				}
			case *ast.BasicLit:
				switch value, _ := text(node, nil); {
				case metricName.MatchString(value):
					lines = append(lines, "metric "+value)
				case apiPath.MatchString(value): // registered from a table
					lines = append(lines, "route "+value)
				}
			}
			return true
		})
	}
	return lines
}

func constantsOf(files []*ast.File) map[string]ast.Expr {
	constants := map[string]ast.Expr{}
	for _, file := range files {
		for _, declaration := range file.Decls {
			group, _ := declaration.(*ast.GenDecl)
			if group == nil || group.Tok != token.CONST {
				continue
			}
			for _, spec := range group.Specs {
				for i, value := range spec.(*ast.ValueSpec).Values {
					constants[spec.(*ast.ValueSpec).Names[i].Name] = value
				}
			}
		}
	}
	return constants
}

// text evaluates a concatenation of string literals and constants.
func text(e ast.Expr, constants map[string]ast.Expr) (string, bool) {
	switch e := e.(type) {
	case *ast.BasicLit:
		s, err := strconv.Unquote(e.Value)
		return s, err == nil
	case *ast.Ident:
		return text(constants[e.Name], constants)
	case *ast.BinaryExpr:
		x, left := text(e.X, constants)
		y, right := text(e.Y, constants)
		return x + y, left && right
	}
	return "", false
}

func jsonFields(s *ast.StructType) (names []string) {
	for _, field := range s.Fields.List {
		if field.Tag == nil {
			continue
		}
		tag, _ := text(field.Tag, nil)
		if name, _, _ := strings.Cut(reflect.StructTag(tag).Get("json"), ","); name != "" && name != "-" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
