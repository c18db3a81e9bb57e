package registration

import (
	"encoding/json"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"isthmus.dev/isthmus/config"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/mesh"
)

// This file records in a WorkloadEntry's annotations which machine has registered it, and decides who may replace an entry.

// AnnotationAdopted marks an entry that a user wrote. Its machine never changes its spec or deletes it.
const AnnotationAdopted = "isthmus.dev/adopted"

// Owner is what an entry's annotations say.
type Owner struct {
	// Kind is empty for an entry that a user wrote and no machine has adopted.
	Kind mesh.ProxyKind
	// Machine and Enrollment are empty for an entry that was registered on the control plane's own machine.
	Machine, Enrollment string
	Adopted             bool
}

// OwnerOf returns the owner of a WorkloadEntry.
func OwnerOf(stored config.Stored) Owner {
	var object struct {
		Metadata struct{ Annotations map[string]string }
	}
	_ = json.Unmarshal(stored.JSON, &object) // an unreadable entry has no owner
	a := object.Metadata.Annotations
	return Owner{Kind: mesh.ProxyKind(a[config.AnnotationProxy]), Machine: a[config.AnnotationMachine], Enrollment: a[config.AnnotationEnrollment], Adopted: a[AnnotationAdopted] != ""}
}

// Claim returns the write that registers the entry wanted for an owner. stored has the entry's name, and version 0 if it does not exist.
// A user's entry is adopted if it describes the same workload.
func Claim(stored config.Stored, wanted []byte, owner Owner) (config.Change, error) {
	have := OwnerOf(stored)
	taken := func(fix, why string, args ...any) (config.Change, error) {
		err := status.Errorf(codes.AlreadyExists, "%s already exists and %s", stored.Name, fmt.Sprintf(why, args...))
		return config.Change{}, hint.Wrap(hint.Code(err, "already_exists"), fix)
	}
	own := have.Kind == owner.Kind && have.Machine == owner.Machine
	switch {
	case stored.Version == 0, own && !have.Adopted:
		return annotate(stored, wanted, owner)
	case !own && have.Machine != "":
		return taken("choose another name", "belongs to machine %s", have.Machine)
	case !own && have.Kind != "", owner.Kind != mesh.Sidecar:
		return taken("choose another name", "belongs to another proxy")
	}
	object := stored.Object()
	existing, _ := config.Compile(object)
	object.JSON = wanted
	requested, _ := config.Compile(object)
	was, _ := existing.(*mesh.Workload)
	is, _ := requested.(*mesh.Workload)
	if was == nil || is == nil || was.Bare || was.Address != is.Address || was.ServiceAccount != is.ServiceAccount {
		return taken("choose another name, or set the entry's address and serviceAccount to the machine's", "describes another workload")
	}
	owner.Adopted = true
	return annotate(stored, stored.JSON, owner)
}

// Attribute returns the write of a new object of any kind, annotated with the machine that creates it.
func Attribute(change config.Change, machine string) (config.Change, error) {
	owner := OwnerOf(config.Stored{JSON: change.JSON})
	owner.Machine = machine
	return annotate(config.Stored{Name: change.Name}, change.JSON, owner)
}

// Release returns the write that ends a machine's registration.
func Release(stored config.Stored) (config.Change, error) {
	if OwnerOf(stored).Adopted {
		return annotate(stored, stored.JSON, Owner{})
	}
	return config.Change{Name: stored.Name, Expect: stored.Version}, nil
}

// annotate returns the write that replaces stored with an entry that has an owner.
func annotate(stored config.Stored, entry []byte, owner Owner) (config.Change, error) {
	var object map[string]any
	if err := json.Unmarshal(entry, &object); err != nil {
		return config.Change{}, fmt.Errorf("decode %s: %w", stored.Name, err)
	}
	annotations, adopted := child(child(object, "metadata"), "annotations"), ""
	if owner.Adopted {
		adopted = "true"
	}
	for key, value := range map[string]string{
		config.AnnotationProxy: string(owner.Kind), config.AnnotationMachine: owner.Machine, config.AnnotationEnrollment: owner.Enrollment, AnnotationAdopted: adopted,
	} {
		if annotations[key] = value; value == "" {
			delete(annotations, key)
		}
	}
	raw, err := json.Marshal(object)
	return config.Change{Name: stored.Name, JSON: raw, Expect: stored.Version}, err
}

// child returns a JSON object's member, which it creates if necessary.
func child(object map[string]any, key string) map[string]any {
	member, ok := object[key].(map[string]any)
	if !ok {
		member = map[string]any{}
		object[key] = member
	}
	return member
}
