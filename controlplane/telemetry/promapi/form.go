package promapi

import (
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/prometheus/common/model"

	"isthmus.dev/isthmus/controlplane/telemetry"
)

// form is what a request asks, from its URL and its body.
type form struct {
	url.Values
	name    string // of a label, in the path
	now     time.Time
	timeout time.Duration
}

func read(w http.ResponseWriter, r *http.Request, now time.Time) (*form, error) {
	if len(r.URL.RawQuery) > maxForm {
		return nil, badData(fmt.Errorf("the request exceeds %d bytes", maxForm))
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxForm)
	if err := r.ParseForm(); err != nil {
		return nil, badData(fmt.Errorf("read the request: %w", err))
	}
	f := &form{Values: r.Form, name: r.PathValue("name"), now: now, timeout: telemetry.QueryTimeout}
	if f.Has("timeout") {
		d, err := f.duration("timeout")
		if err != nil {
			return nil, err
		}
		f.timeout = min(f.timeout, d)
	}
	return f, nil
}

// time is a parameter in seconds since 1970, or as RFC 3339 has it.
func (f *form) time(name string, missing time.Time) (time.Time, error) {
	text := f.Get(name)
	if text == "" {
		return missing, nil
	}
	// Later than this, milliseconds have no room in what PromQL calculates.
	const latest = 1 << 40
	if seconds, err := strconv.ParseFloat(text, 64); err == nil && math.Abs(seconds) < latest {
		return time.UnixMilli(int64(math.Round(seconds * 1000))), nil
	}
	at, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		return at, badData(fmt.Errorf("parameter %s: invalid time %.80q; use a Unix timestamp or RFC 3339", name, text))
	}
	return at, nil
}

// duration is a parameter in seconds, or as "5m".
func (f *form) duration(name string) (time.Duration, error) {
	text := f.Get(name)
	if seconds, err := strconv.ParseFloat(text, 64); err == nil && seconds > 0 && seconds < 1e9 {
		return time.Duration(seconds * float64(time.Second)), nil
	}
	if d, err := model.ParseDuration(text); err == nil && d > 0 {
		return time.Duration(d), nil
	}
	return 0, badData(fmt.Errorf("parameter %s: %.80q is not a positive duration; use seconds, or a value such as 5m", name, text))
}

// limit is how many items are wanted at most; 0: all.
func (f *form) limit() (int, error) {
	text := f.Get("limit")
	if text == "" {
		return 0, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 {
		return 0, badData(fmt.Errorf("parameter limit: %.80q is not a number", text))
	}
	return n, nil
}
