// Package profileadmin is the generated admin API for runtime profiles. It is internal, so that its Go names can change.
package profileadmin
