// Package scope limits what a viewer of the admin API sees to a set of namespaces.
//
// [Conn] wraps the shared dashboard's connection, so a page needs no filter of its own. [ServerOptions] apply the same rules in
// the control plane, for the CLI of a team. Both deny by default: an RPC, a message or a text field that rules.go does not list
// never reaches a restricted viewer.
package scope

import (
	"regexp"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// Hidden replaces a name that the viewer may not see.
const Hidden = "(hidden)"

// Scope is a set of namespaces. It is comparable, and its zero value is empty.
type Scope struct {
	all   bool
	names string // sorted, each between two "|"
}

// All returns the scope of an unrestricted viewer.
func All() Scope { return Scope{all: true} }

// Of returns the scope of some namespaces. "*" means all, and invalid names are ignored.
func Of(namespaces ...string) Scope {
	if slices.Contains(namespaces, "*") {
		return All()
	}
	valid := slices.DeleteFunc(slices.Clone(namespaces), func(name string) bool { return !mesh.IsLabel(name) })
	if len(valid) == 0 {
		return Scope{}
	}
	slices.Sort(valid)
	return Scope{names: "|" + strings.Join(slices.Compact(valid), "|") + "|"}
}

// IsAll reports whether the scope is unrestricted.
func (s Scope) IsAll() bool { return s.all }

// IsEmpty reports whether the scope allows nothing.
func (s Scope) IsEmpty() bool { return s == Scope{} }

// Allows reports whether a namespace is in the scope. Only an unrestricted scope allows the empty name.
func (s Scope) Allows(namespace string) bool {
	return s.all || namespace != "" && !strings.Contains(namespace, "|") && strings.Contains(s.names, "|"+namespace+"|")
}

// Namespaces returns the sorted names, or "*".
func (s Scope) Namespaces() []string {
	if s.all {
		return []string{"*"}
	}
	return strings.FieldsFunc(s.names, func(r rune) bool { return r == '|' })
}

// Union returns the namespaces that either scope allows.
func (s Scope) Union(other Scope) Scope {
	return Of(append(s.Namespaces(), other.Namespaces()...)...)
}

// Require returns an error unless the scope allows the namespace. The error does not reveal whether the namespace exists.
func (s Scope) Require(namespace string) error {
	if s.Allows(namespace) {
		return nil
	}
	err := hint.Code(statusError{codes.PermissionDenied, "you have no access to this namespace"}, "forbidden")
	return hint.Wrapf(err, "select one of your namespaces (%s), or ask an administrator for access", hint.Several(s.Namespaces(), 5))
}

// Denied returns the error for something outside the viewer's permissions.
func Denied(message string) error {
	err := hint.Code(statusError{codes.PermissionDenied, message}, "forbidden")
	return hint.Wrap(err, "ask an administrator for access")
}

// statusError is a gRPC status whose text has no "rpc error" prefix, which would show once the error is wrapped.
type statusError struct {
	code    codes.Code
	message string
}

func (e statusError) Error() string { return e.message }

// GRPCStatus is what [status.FromError] looks for.
func (e statusError) GRPCStatus() *status.Status { return status.New(e.code, e.message) }

const label = `[a-z0-9](?:[-a-z0-9]*[a-z0-9])?`

// references match the ways in which messages name a namespace. Group 1 is the reference, and group 2 its namespace.
var references = []*regexp.Regexp{
	regexp.MustCompile(`((?:spiffe://)?[-\w.]*/ns/(` + label + `)/sa/[-\w.*]*)`),
	regexp.MustCompile(`((?:[-\w*]+\.)+(` + label + `)\.svc\b(?:\.[-\w]+)*)`),
	regexp.MustCompile(`(?:^|[\s"'(\[,=])(([a-z](?:[-a-z0-9]*[a-z0-9])?)/[a-z0-9][-\w.]*)`),
	regexp.MustCompile(`\b[Nn]amespace (?:\\?")?((` + label + `))`),
}

// Redact replaces references to other namespaces in free text: identities, hosts, NAMESPACE/NAME and "namespace NAME".
func (s Scope) Redact(text string) string {
	if s.all {
		return text
	}
	for _, pattern := range references {
		for _, at := range slices.Backward(pattern.FindAllStringSubmatchIndex(text, -1)) {
			identity := strings.HasPrefix(text[at[3]:], "/") // TRUST-DOMAIN/ns/..., which the first pattern has judged
			if !identity && !s.Allows(text[at[4]:at[5]]) {
				text = text[:at[2]] + Hidden + text[at[3]:]
			}
		}
	}
	return text
}

// AllowsObject reports whether "Kind NAMESPACE/NAME" or "NAMESPACE/NAME" is in the scope.
func (s Scope) AllowsObject(object string) bool {
	namespace, _, namespaced := strings.Cut(object[strings.IndexByte(object, ' ')+1:], "/")
	return s.all || namespaced && s.Allows(namespace)
}

// AllowsHost reports whether a host is an external one, or a service in the scope.
func (s Scope) AllowsHost(host string) bool {
	before, _, inMesh := strings.Cut(host+".", ".svc.")
	return !inMesh || s.Allows(before[strings.LastIndexByte(before, '.')+1:])
}

// AllowsPrincipal reports whether a SPIFFE ID belongs to a namespace in the scope.
func (s Scope) AllowsPrincipal(principal string) bool {
	_, rest, _ := strings.Cut(principal, "/ns/")
	namespace, _, _ := strings.Cut(rest, "/")
	return s.Allows(namespace)
}
