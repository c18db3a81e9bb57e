package quota

import "strings"

// EnrollmentPrefix distinguishes the UIDs of machines' enrollments from those of pods.
const EnrollmentPrefix = "machine-"

// OfProxy returns the party of a proxy: its machine if it has one, and otherwise its namespace. system is true for
// the mesh's own namespace.
func OfProxy(namespace, uid string, system bool) Party {
	switch {
	case strings.HasPrefix(uid, EnrollmentPrefix):
		return Party("enrollment " + uid + " in namespace " + namespace)
	case system:
		return Administrator
	}
	return Party("namespace " + namespace)
}

// IsEnrollment reports whether OfProxy returned the party for a machine.
func (p Party) IsEnrollment() bool { return strings.HasPrefix(string(p), "enrollment ") }
