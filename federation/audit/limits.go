package audit

import (
	"path/filepath"

	"isthmus.dev/isthmus/mesh/limits"
)

// Limits returns the log's share of the size at which it rejects entries. It passes four fifths only while no checkpoint can be signed.
func (l *Log) Limits() []limits.Reading {
	return []limits.Reading{limits.AuditLog.Of(filepath.Base(l.config.Dir), int64(l.present.Load().size), int64(l.most+l.most/4))}
}
