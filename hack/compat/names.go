package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const modulePath = "isthmus.dev/isthmus/"

// unimportable matches the directories whose packages are not part of the API.
var unimportable = regexp.MustCompile(`^(cmd|hack|test)(/|$)|(^|/)internal(/|$)`)

// typeName identifies a type by its package's directory and its name.
type typeName struct{ dir, name string }

// typeDecl is a type's declaration with its exported methods.
type typeDecl struct {
	spec    *ast.TypeSpec
	file    *ast.File
	methods []*ast.FuncDecl
}

// surface collects the names that other modules can use. It reads syntax only, so it compiles nothing, and it sees the
// files of every platform.
type surface struct {
	types   map[typeName]*typeDecl
	names   map[string]bool
	visited map[string]bool
}

// exportedNames lists the exported names of a tree's importable packages, as DIRECTORY.Name and DIRECTORY.Type.Member.
func exportedNames(tree fs.FS) ([]string, error) {
	packages, err := parsePackages(tree)
	if err != nil {
		return nil, err
	}
	s := surface{types: map[typeName]*typeDecl{}, names: map[string]bool{}, visited: map[string]bool{}}
	for dir, files := range packages {
		for _, file := range files {
			s.index(dir, file)
		}
	}
	for dir, files := range packages {
		if unimportable.MatchString(dir) {
			continue
		}
		for _, file := range files {
			s.addFile(dir, file)
		}
	}
	return slices.Sorted(maps.Keys(s.names)), nil
}

// parsePackages returns the files of each library package by directory, without tests.
func parsePackages(tree fs.FS) (map[string][]*ast.File, error) {
	packages := map[string][]*ast.File{}
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		base := entry.Name()
		if entry.IsDir() && name != "." && (base[0] == '.' || base == "testdata" || base == "node_modules") {
			return fs.SkipDir
		}
		if !strings.HasSuffix(base, ".go") || strings.HasSuffix(base, "_test.go") {
			return nil
		}
		source, err := fs.ReadFile(tree, name)
		if err != nil {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution)
		if err == nil && file.Name.Name != "main" {
			packages[path.Dir(name)] = append(packages[path.Dir(name)], file)
		}
		return err
	})
	return packages, err
}

func (s *surface) index(dir string, file *ast.File) {
	declOf := func(name typeName) *typeDecl {
		if s.types[name] == nil {
			s.types[name] = &typeDecl{}
		}
		return s.types[name]
	}
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.TypeSpec:
			decl := declOf(typeName{dir, node.Name.Name})
			decl.spec, decl.file = node, file
		case *ast.FuncDecl:
			if node.Recv != nil && node.Name.IsExported() {
				decl := declOf(resolve(dir, file, node.Recv.List[0].Type))
				decl.methods = append(decl.methods, node)
			}
			return false
		}
		return true
	})
}

func (s *surface) addFile(dir string, file *ast.File) {
	ast.Inspect(file, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.FuncDecl:
			if node.Recv == nil {
				s.add(dir, dir, node.Name, node.Type)
			}
			return false
		case *ast.ValueSpec:
			for _, name := range node.Names {
				s.add(dir, dir, name, node.Type)
			}
			return false
		case *ast.TypeSpec:
			if node.Name.IsExported() {
				s.add(dir, dir, node.Name, nil)
				s.addMembers(dir+"."+node.Name.Name, typeName{dir, node.Name.Name})
			}
			return false
		}
		return true
	})
}

// add records an exported name. The members of the unexported types in its signature can be used too.
func (s *surface) add(prefix, dir string, name *ast.Ident, signature ast.Expr) {
	if !name.IsExported() {
		return
	}
	s.names[prefix+"."+name.Name] = true
	if signature != nil && !unimportable.MatchString(dir) {
		s.addMentioned(dir, signature)
	}
}

func (s *surface) addMentioned(dir string, signature ast.Expr) {
	ast.Inspect(signature, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.Field: // a parameter may have the name of a type
			s.addMentioned(dir, node.Type)
			return false
		case *ast.SelectorExpr:
			return false
		case *ast.Ident:
			if !node.IsExported() {
				s.addMembers(dir+"."+node.Name, typeName{dir, node.Name})
			}
		}
		return true
	})
}

// addMembers records the fields and methods of a type below prefix, including those that it gets from a type that has
// no importable name of its own, as an alias or by embedding.
func (s *surface) addMembers(prefix string, of typeName) {
	decl, key := s.types[of], prefix+" "+of.dir+"."+of.name
	if decl == nil || decl.spec == nil || s.visited[key] {
		return
	}
	s.visited[key] = true
	// The methods of a protobuf message follow from its fields.
	if !slices.ContainsFunc(decl.methods, func(m *ast.FuncDecl) bool { return m.Name.Name == "ProtoReflect" }) {
		for _, method := range decl.methods {
			s.add(prefix, of.dir, method.Name, method.Type)
		}
	}
	inherit := func(from typeName) {
		if !token.IsExported(from.name) || unimportable.MatchString(from.dir) {
			s.addMembers(prefix, from)
		}
	}
	var members []*ast.Field
	switch body := decl.spec.Type.(type) {
	case *ast.StructType:
		members = body.Fields.List
	case *ast.InterfaceType:
		members = body.Methods.List
	default:
		inherit(resolve(of.dir, decl.file, body))
	}
	for _, member := range members {
		for _, name := range member.Names {
			s.add(prefix, of.dir, name, member.Type)
		}
		if len(member.Names) == 0 {
			embedded := resolve(of.dir, decl.file, member.Type)
			s.add(prefix, of.dir, ast.NewIdent(embedded.name), nil)
			inherit(embedded)
		}
	}
}

// resolve returns the named type that expr refers to, or the zero value. The directory is empty for another module's type.
func resolve(dir string, file *ast.File, expr ast.Expr) typeName {
	switch expr := expr.(type) {
	case *ast.Ident:
		return typeName{dir, expr.Name}
	case *ast.StarExpr:
		return resolve(dir, file, expr.X)
	case *ast.IndexExpr:
		return resolve(dir, file, expr.X)
	case *ast.IndexListExpr:
		return resolve(dir, file, expr.X)
	case *ast.SelectorExpr:
		return typeName{importedDir(file, resolve(dir, file, expr.X).name), expr.Sel.Name}
	}
	return typeName{}
}

// importedDir returns the directory of the package of this module that a file imports under a name.
func importedDir(file *ast.File, name string) string {
	for _, spec := range file.Imports {
		imported, _ := strconv.Unquote(spec.Path.Value)
		local := path.Base(imported)
		if spec.Name != nil {
			local = spec.Name.Name
		}
		if dir, ok := strings.CutPrefix(imported, modulePath); ok && local == name {
			return dir
		}
	}
	return ""
}
