package loglevel

import (
	"bytes"
	"log/slog"
	"maps"
	"strings"
	"testing"
)

func TestLevels(t *testing.T) {
	var out bytes.Buffer
	l := New(&out, slog.LevelInfo)
	xds := Of(l.Logger("controlplane").With("cluster", "east"), "xds")
	said := func() string {
		defer out.Reset()
		xds.Debug("pushed")
		l.Logger("controlplane").Info("started")
		return out.String()
	}
	for _, c := range []struct {
		set  map[string]string
		want []string // what is said
		all  map[string]string
	}{
		{nil, []string{"started"}, map[string]string{"controlplane": "info", "xds": "info"}},
		{map[string]string{"xds": "debug"}, []string{"pushed cluster=east", "started"}, map[string]string{"controlplane": "info", "xds": "debug"}},
		{map[string]string{"": "off", "xds": "trace"}, []string{"pushed cluster=east"}, map[string]string{"controlplane": "off", "xds": "debug"}},
		{map[string]string{"": "WARN"}, nil, map[string]string{"controlplane": "warning", "xds": "warning"}},
	} {
		if err := l.Set(c.set); err != nil {
			t.Fatal(err)
		}
		got := said()
		if strings.Count(got, "\n") != len(c.want) || !maps.Equal(l.All(), c.all) {
			t.Errorf("%v: %v, said %q, want %q", c.set, l.All(), got, c.want)
		}
		for _, line := range c.want {
			if !strings.Contains(got, "msg="+line) {
				t.Errorf("%v: %q is not in %q", c.set, line, got)
			}
		}
	}
	for _, wrong := range []map[string]string{{"xds": "loud"}, {"nobody": "debug", "": "debug"}} {
		if err := l.Set(wrong); err == nil || l.All()["xds"] != "warning" {
			t.Errorf("%v: %v, %v", wrong, err, l.All())
		}
	}
	if l.Logger("late"); l.All()["late"] != "warning" {
		t.Errorf("a subsystem that comes later has another level than every one: %v", l.All())
	}
	plain := slog.New(slog.DiscardHandler)
	if Of(plain, "xds") != plain || From(plain) != nil || From(xds) != l {
		t.Error("a log without levels has some")
	}
}
