// Package loglevel has the subsystems of a program log as much as somebody wants while it runs: each has a level of its own. They are back at
// the program's when it is started again.
package loglevel

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
)

// Off is a level that nothing reaches.
const Off = slog.Level(100)

// names are those of the levels, as people write them; Envoy's are among them, so that a proxy's logs are set in one way.
var names = []struct {
	name  string
	level slog.Level
}{{"debug", slog.LevelDebug}, {"info", slog.LevelInfo}, {"warning", slog.LevelWarn}, {"error", slog.LevelError}, {"off", Off}, {"trace", slog.LevelDebug}, {"warn", slog.LevelWarn}, {"critical", slog.LevelError}}

// Parse reads the name of a level.
func Parse(name string) (slog.Level, error) {
	for _, n := range names {
		if n.name == strings.ToLower(name) {
			return n.level, nil
		}
	}
	return 0, fmt.Errorf("unknown log level %.40q; use debug, info, warning, error or off", name)
}

// Name is what a level is called.
func Name(level slog.Level) string {
	for _, n := range names {
		if level <= n.level {
			return n.name
		}
	}
	return "off"
}

// Levels are those of one program. It is safe for concurrent use. Use New.
type Levels struct {
	to slog.Handler

	mu   sync.Mutex // guards all below
	rest slog.Level // of a subsystem that has not logged yet
	of   map[string]*slog.LevelVar
}

// New begins a log whose subsystems all have one level.
func New(to io.Writer, level slog.Level) *Levels {
	return &Levels{to: slog.NewTextHandler(to, &slog.HandlerOptions{Level: slog.LevelDebug}), rest: level, of: map[string]*slog.LevelVar{}}
}

// Logger is that of a subsystem.
func (l *Levels) Logger(subsystem string) *slog.Logger {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.of[subsystem] == nil {
		l.of[subsystem] = &slog.LevelVar{}
		l.of[subsystem].Set(l.rest)
	}
	return slog.New(handler{l.to, l, l.of[subsystem]})
}

// All are the levels by subsystem.
func (l *Levels) All() map[string]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := map[string]string{}
	for name, level := range l.of {
		out[name] = Name(level.Level())
	}
	return out
}

// Set sets levels by subsystem; "" is every one, and is set first. It sets all or none.
func (l *Levels) Set(wanted map[string]string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	levels := map[string]slog.Level{}
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		level, err := Parse(wanted[name])
		if err != nil {
			return err
		}
		if name != "" && l.of[name] == nil {
			return fmt.Errorf("unknown subsystem %.40q; use one of %s", name, strings.Join(slices.Sorted(maps.Keys(l.of)), ", "))
		}
		levels[name] = level
	}
	if every, ok := levels[""]; ok {
		l.rest = every
		for _, v := range l.of {
			v.Set(every)
		}
	}
	for name, level := range levels {
		if name != "" {
			l.of[name].Set(level)
		}
	}
	return nil
}

// Of is the logger of a subsystem of whatever program log is from, with the attributes of log; log itself if that has no levels.
func Of(log *slog.Logger, subsystem string) *slog.Logger {
	if h, ok := log.Handler().(handler); ok {
		h.level = h.of.Logger(subsystem).Handler().(handler).level
		return slog.New(h)
	}
	return log
}

// From are the levels of the program that log is from; nil if it has none.
func From(log *slog.Logger) *Levels {
	if h, ok := log.Handler().(handler); ok {
		return h.of
	}
	return nil
}

// handler passes on what its subsystem's level lets through.
type handler struct {
	slog.Handler
	of    *Levels
	level *slog.LevelVar
}

func (h handler) Enabled(_ context.Context, level slog.Level) bool { return level >= h.level.Level() }

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	h.Handler = h.Handler.WithAttrs(attrs)
	return h
}

func (h handler) WithGroup(name string) slog.Handler {
	h.Handler = h.Handler.WithGroup(name)
	return h
}
