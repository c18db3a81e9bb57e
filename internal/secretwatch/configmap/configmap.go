// Package configmap names ConfigMaps among the Secrets that package secretwatch follows. It has no dependencies, so that pure
// packages can use it.
package configmap

import "strings"

// marker cannot be part of a Secret's name.
const marker = "/configmap:"

// Name returns the name by which a ConfigMap is followed.
func Name(namespace, name string) string { return namespace + marker + name }

// Parse is the inverse of [Name]. ok is false for the name of a Secret.
func Parse(followed string) (namespace, name string, ok bool) { return strings.Cut(followed, marker) }
