package health

// The limits of the rule of health.
const (
	// Tolerated is the share of calls that may fail or be denied. The alerts have it too.
	Tolerated = 0.05
	// Noticeable is the share of failed or interrupted calls from which a destination is degraded.
	Noticeable = 0.01
	// Few is the least number of errors that can make a destination fail. Fewer say nothing about a rate.
	Few = 3
)

// State is the health of some calls.
type State string

// The values of State, the worst first.
const (
	Failing  State = "failing"
	Denying  State = "denying"
	Degraded State = "degraded"
	Well     State = "well"
)

// Calls counts requests and TCP connections.
type Calls struct {
	Number, Errors uint64
	// Interrupted sessions were cut by the mesh. Their clients may have reconnected without harm.
	Interrupted uint64
	// Denied calls were rejected by the mesh itself. A failed handshake may not be among Number.
	Denied uint64
	// InSession is set if TCP sessions carry data. Their clients redial an absent member without end, so that failed
	// connects outnumber the sessions that work.
	InSession bool
}

// State is the one rule by which the dashboard, the CLI, the health summaries and the list of problems judge calls.
func (c Calls) State() State {
	harmed, all := float64(c.Errors+c.Interrupted), float64(c.Number)
	switch {
	case c.Errors >= Few && float64(c.Errors) > Tolerated*all && !c.InSession:
		return Failing
	case float64(c.Denied) > Tolerated*all:
		return Denying
	case harmed > 0 && harmed >= Noticeable*all:
		return Degraded
	}
	return Well
}

// NoControlPlane is the condition of a member whose east-west gateway still serves.
const NoControlPlane = "control plane unreachable"

// Condition returns what to call a member in a state of `isthmus cluster list`.
func Condition(state string, gatewayUp bool) string {
	switch {
	case gatewayUp && (state == "suspect" || state == "dead" || state == "left"):
		return NoControlPlane
	case state == "left":
		return "dead"
	}
	return state
}
