package mesh

import "strings"

// This file names ConfigMaps among the Secrets that package secretwatch follows. It has no dependencies, so that pure
// packages can use it.

// marker cannot be part of a Secret's name.
const marker = "/configmap:"

// ConfigMapSecret returns the name by which a ConfigMap is followed.
func ConfigMapSecret(namespace, name string) string { return namespace + marker + name }

// ParseConfigMapSecret is the inverse of [ConfigMapSecret]. ok is false for the name of a Secret.
func ParseConfigMapSecret(followed string) (namespace, name string, ok bool) {
	return strings.Cut(followed, marker)
}
