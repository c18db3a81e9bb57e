// Package auditpb holds the wire form of the audit log of a federation's trust (audit.proto).
package auditpb
