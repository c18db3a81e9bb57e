package command

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// passedOn matches the expressions that hand on a code from elsewhere. Any other must lead to string constants.
var passedOn = regexp.MustCompile(`^(hint\.CodeOf\(.*\)|\w+\.(ID|Code|GetId\(\)|GetReason\(\)|CheckID\(\)))$`)

// A declaration is a top-level declaration of the product's source.
type declaration struct {
	ast.Decl
	pkg string
}

// A parameter of a function carries a code.
type parameter struct {
	section section
	index   int
}

// scanner finds codes by syntax, because type-checking the module takes minutes. Names have the form PACKAGE.NAME.
type scanner struct {
	files        *token.FileSet
	declarations []declaration
	constants    map[string]string
	carriers     map[string]parameter
	found        map[section]map[string]string
	unresolved   []ast.Expr
}

// scan returns every check ID and error code below root, each with one place that reports it.
func scan(t *testing.T, root string) map[section]map[string]string {
	t.Helper()
	s := scanner{
		files: token.NewFileSet(), constants: map[string]string{}, found: map[section]map[string]string{checkIDs: {}, errorCodes: {}},
		carriers: map[string]parameter{"hint.Code": {errorCodes, 1}, "dashboard.refuse": {errorCodes, 2}},
	}
	if err := filepath.WalkDir(root, s.read); err != nil {
		t.Fatal(err)
	}
	// A pass can discover functions that hand a parameter on, whose callers the next pass inspects.
	for known := 0; known < len(s.carriers); {
		known, s.unresolved = len(s.carriers), nil
		for _, d := range s.declarations {
			for node := range ast.Preorder(d.Decl) {
				s.visit(d, node)
			}
		}
	}
	for _, e := range s.unresolved {
		t.Errorf("%s: cannot tell which code %s is; use a constant", s.files.Position(e.Pos()), types.ExprString(e))
	}
	return s.found
}

func (s *scanner) read(path string, entry fs.DirEntry, err error) error {
	if err != nil {
		return err
	}
	name := entry.Name()
	if entry.IsDir() && (name[0] == '.' && name != ".." || slices.Contains([]string{"hack", "test", "testdata", "node_modules"}, name)) {
		return fs.SkipDir
	}
	if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") || strings.HasSuffix(name, ".pb.go") {
		return nil
	}
	file, err := parser.ParseFile(s.files, path, nil, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	for _, d := range file.Decls {
		s.declarations = append(s.declarations, declaration{d, file.Name.Name})
		if group, ok := d.(*ast.GenDecl); ok && group.Tok == token.CONST {
			assignments(group, func(name string, value ast.Expr) {
				s.constants[file.Name.Name+"."+name] = types.ExprString(value)
			})
		}
	}
	return nil
}

// assignments visits every name that is assigned or declared with a value, and every keyed field as .NAME.
func assignments(root ast.Node, visit func(name string, value ast.Expr)) {
	for node := range ast.Preorder(root) {
		switch n := node.(type) {
		case *ast.ValueSpec:
			for i, value := range n.Values {
				visit(n.Names[i].Name, value)
			}
		case *ast.AssignStmt:
			for i, value := range n.Rhs {
				visit(types.ExprString(n.Lhs[i]), value)
			}
		case *ast.KeyValueExpr:
			visit("."+types.ExprString(n.Key), n.Value)
		}
	}
}

// qualify returns PACKAGE.NAME for a name, and "" for another expression.
func (d declaration) qualify(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return d.pkg + "." + e.Name
	case *ast.SelectorExpr:
		return types.ExprString(e)
	}
	return ""
}

func (s *scanner) visit(d declaration, node ast.Node) {
	switch n := node.(type) {
	case *ast.CallExpr:
		names := []string{d.qualify(n.Fun), s.local(d, d.qualify(n.Fun))}
		if method, ok := n.Fun.(*ast.SelectorExpr); ok {
			names = append(names, "method "+d.qualify(method.Sel))
		}
		for _, name := range names {
			if p, ok := s.carriers[name]; ok && p.index < len(n.Args) {
				s.resolve(d, p.section, n.Args[p.index])
			}
		}
	case *ast.CompositeLit:
		element := n.Type
		if slice, ok := element.(*ast.ArrayType); ok {
			element = slice.Elt
		}
		if slices.Contains([]string{"health.Check", "command.Check", "adminpb.Check"}, d.qualify(element)) {
			assignments(n, func(name string, value ast.Expr) {
				if strings.EqualFold(name, ".ID") {
					s.resolve(d, checkIDs, value)
				}
			})
		}
	case *ast.FuncDecl:
		assignments(n, func(name string, value ast.Expr) {
			if name == "check.ID" {
				s.resolve(d, checkIDs, value)
			}
		})
	case *ast.ReturnStmt: // the codes of errors that were given none
		if f, ok := d.Decl.(*ast.FuncDecl); ok && d.qualify(f.Name) == "exit.kind" {
			s.resolve(d, errorCodes, n.Results[0])
		}
	case *ast.ValueSpec:
		if strings.HasPrefix(d.qualify(n.Names[0]), "exit.Code") {
			s.resolve(d, errorCodes, n.Values[0])
		}
	}
}

// local returns the name of a function literal within its declaration.
func (s *scanner) local(d declaration, name string) string {
	return s.files.Position(d.Pos()).String() + " " + name
}

// resolve records the values that an expression can have.
func (s *scanner) resolve(d declaration, in section, e ast.Expr) {
	text := types.ExprString(e)
	for constant := s.constants[d.qualify(e)]; constant != "" && constant != text; constant = s.constants[constant] {
		text = constant
	}
	_, sum := e.(*ast.BinaryExpr)
	call, _ := e.(*ast.CallExpr)
	switch {
	case text == `""` || passedOn.MatchString(text) || text == "strings.ToLower(status.Code(err).String())":
	case text[0] == '"' && (!sum || strings.Contains(text, `/" + `)):
		code, _, _ := strings.Cut(text[1:], `"`)
		s.found[in][strings.TrimSuffix(code, "/")] = s.files.Position(e.Pos()).String()
	case call != nil && d.qualify(call.Fun) == "cmp.Or":
		for _, alternative := range call.Args {
			s.resolve(d, in, alternative)
		}
	case !s.follow(d, in, text):
		s.unresolved = append(s.unresolved, e)
	}
}

// follow resolves a local variable, a parameter or a field of a local table, and reports whether it found one.
func (s *scanner) follow(d declaration, in section, variable string) (found bool) {
	carry := func(function string, signature *ast.FuncType) {
		index := 0
		for _, field := range signature.Params.List {
			for _, name := range field.Names {
				if name.Name == variable {
					s.carriers[function], found = parameter{in, index}, true
				}
				index++
			}
		}
	}
	if f, ok := d.Decl.(*ast.FuncDecl); ok && f.Recv != nil {
		carry("method "+d.qualify(f.Name), f.Type)
	} else if ok {
		carry(d.qualify(f.Name), f.Type)
	}
	assignments(d.Decl, func(name string, value ast.Expr) {
		if literal, ok := value.(*ast.FuncLit); ok {
			carry(s.local(d, d.pkg+"."+name), literal.Type)
		} else if (name == variable || name == filepath.Ext(variable)) && !mentions(value, variable) {
			found = true
			s.resolve(d, in, value)
		}
	})
	return found
}

func mentions(root ast.Expr, variable string) bool {
	for node := range ast.Preorder(root) {
		if e, ok := node.(ast.Expr); ok && types.ExprString(e) == variable {
			return true
		}
	}
	return false
}
