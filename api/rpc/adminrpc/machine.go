package adminrpc

// EnrollmentServerName is the SNI with which a machine requests the control plane's key for the Enrollment service.
const EnrollmentServerName = "enrollment.isthmus.invalid"

// GatewaySocket is the name of the socket in a control plane's run directory that serves LocalGateway.
const GatewaySocket = "gateway.sock"

// Error codes of the Enrollment service on which clients branch.
const (
	CodeNotEnrolled = "not_enrolled"
	CodeClockSkew   = "clock_skew"
)
