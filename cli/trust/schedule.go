package trust

import (
	"time"

	"github.com/prometheus/common/model"

	"isthmus.dev/isthmus/api/adminpb"
	"isthmus.dev/isthmus/internal/terminal"
)

// scheduleDoc is the schedule of root CA rotations in the JSON of trust status.
type scheduleDoc struct {
	IntervalSeconds int64   `json:"intervalSeconds"`
	Due             *string `json:"due"`
	NextAttempt     *string `json:"nextAttempt"`
	Overdue         bool    `json:"overdue"`
}

func scheduleDocOf(s *adminpb.TrustSchedule) *scheduleDoc {
	if s.GetDueUnix() == 0 {
		return nil
	}
	return &scheduleDoc{s.GetIntervalSeconds(), stamp(s.GetDueUnix()), stamp(s.GetNextAttemptUnix()), s.GetOverdue()}
}

// printSchedule prints nothing without a schedule. An alarm gives the reason for a delay.
func printSchedule(p *terminal.Printer, s *scheduleDoc) {
	if s == nil {
		return
	}
	state := "due at"
	if s.Overdue {
		state = p.Paint(terminal.Yellow, "overdue") + " since"
	}
	p.Printf("\nscheduled rotation every %s, %s %s\n", model.Duration(time.Duration(s.IntervalSeconds)*time.Second), state, *s.Due)
}
