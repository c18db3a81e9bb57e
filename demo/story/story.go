// Package story is what `isthmus demo up` tells in the foreground: clusters join, call each other, shift a canary,
// lose one of them and get it back, and at the end the reader is given commands to go on with. Below it a live table
// shows what happens, which package meter makes of what the control planes have been told by their proxies; what the
// load that runs meanwhile believes about itself is never looked at. All that is done is done by the public commands.
package story

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"isthmus.dev/isthmus/demo"
	"isthmus.dev/isthmus/demo/control"
	"isthmus.dev/isthmus/demo/host"
	"isthmus.dev/isthmus/demo/story/meter"
	"isthmus.dev/isthmus/demo/topology"
	"isthmus.dev/isthmus/internal/hint"
	"isthmus.dev/isthmus/internal/terminal"
)

// story is one telling.
type story struct {
	live     demo.Live
	screen   *terminal.Screen
	commands commands
	watch    *watch
	loads    *loads
	// sidecars is how many count for the table.
	sidecars atomic.Int64
	// here are the flags that name this demo in commands to paste; empty for the default folder.
	here string
}

// Tell tells the story on standard output. It returns when all is told, with the table still live until ctx ends, or
// at once after the last act if live.Once is set; then an act that failed is an error.
func Tell(ctx context.Context, live demo.Live) error {
	program, err := os.Executable()
	if err != nil {
		return fmt.Errorf("locate the isthmus binary: %w", err)
	}
	s := &story{live: live, screen: terminal.NewScreen(os.Stdout, os.Getenv), commands: commands{program: program, dir: live.Document.Dir}}
	if h, err := host.Locate(""); err != nil || h.Dir != live.Document.Dir || os.Getenv(host.DirEnv) != "" {
		s.here = " --dir " + quoted(live.Document.Dir)
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	s.loads = newLoads(s.commands, &running)
	s.watch = newWatch(live.Document)
	var seen presence
	s.watch.round = func(p meter.Point, connected map[sidecar]bool) {
		if lines := seen.step(connected); len(lines) > 0 {
			s.screen.Say(lines...)
		}
		s.sidecars.Store(int64(len(connected)))
		s.screen.Show(s.table(p))
	}
	running.Go(func() { s.watch.run(ctx) })
	failed := s.acts(ctx)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if live.Once {
		s.screen.Keep()
		if failed > 0 {
			return hint.Wrapf(fmt.Errorf("%d steps of the tour failed", failed), "see the errors above, and the logs in %s", live.Document.Dir)
		}
		return nil
	}
	<-ctx.Done()
	s.screen.Keep()
	return ctx.Err()
}

// acts tells all that this demo has the parts for, and counts the acts that failed.
func (s *story) acts(ctx context.Context) int {
	failed := 0
	number := 0
	tell := func(name, page string, act func(context.Context) error) {
		if ctx.Err() != nil {
			return
		}
		number++
		heading := s.screen.Bold(fmt.Sprintf("%d. %s", number, name))
		if s.live.Document.Dashboard != nil {
			heading += "  (dashboard: " + page + ")"
		}
		s.screen.Say("", heading)
		err := act(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			failed++
			s.complain(err)
		}
		s.standing(ctx)
	}
	if url := s.live.Document.Dashboard; url != nil {
		s.screen.Say("", "Dashboard (single-use URL): "+*url)
	}
	tell("Three clusters become one mesh", "Map", s.join)
	if s.hasShop() {
		tell("Every exported service is reachable from every cluster", "Services", s.calls)
	}
	if s.hasCanary() {
		tell("A canary moves from west to north", "Services, reviews", s.canary)
		tell("West fails and recovers", "Overview", s.loss)
		tell("The shop opens to visitors", "Map", s.open)
		tell("The root CA is replaced under load", "Federation, Trust", s.rotate)
	}
	if ctx.Err() == nil {
		s.screen.Say(s.next()...)
	}
	return failed
}

// complain shows an error and what to do; the story goes on.
func (s *story) complain(err error) {
	lines := []string{"  ! " + terminal.Clean(err.Error())}
	if errors.Is(err, errLate) && hint.Of(err) == "" {
		err = hint.Wrap(err, "this machine may be overloaded; the table below shows the current traffic")
	}
	if fix := hint.Of(err); fix != "" {
		lines = append(lines, "    hint: "+terminal.Clean(fix))
	}
	s.screen.Say(lines...)
}

// hasShop tells whether there is an application to call in clusters that have joined.
func (s *story) hasShop() bool {
	for _, c := range s.live.Document.Clusters {
		if c.Role != control.RoleAuthority && c.Join == nil {
			return false
		}
	}
	return len(s.live.Topology.Exported()) > 0
}

// hasCanary tells whether both clusters are there that serve reviews.
func (s *story) hasCanary() bool {
	_, north := s.live.Topology.Cluster(north)
	return s.hasShop() && north
}

// table is the live table with its title.
func (s *story) table(p meter.Point) []string {
	width, _ := s.screen.Size()
	l := meter.Layout{Namespace: topology.Namespace, Width: width, Color: s.screen.Color}
	for _, c := range s.live.Topology.Clusters {
		l.Clusters = append(l.Clusters, c.Name)
	}
	var exported []meter.Service
	for _, e := range s.live.Topology.Exported() {
		exported = append(exported, meter.Service{Namespace: topology.Namespace, Name: e.Name})
	}
	heading := terminal.Title(fmt.Sprintf("live traffic, as counted by %d sidecars", s.sidecars.Load()), width)
	return append([]string{heading}, meter.Table(p.Rows(exported), l)...)
}

// standing writes the table once where none is live.
func (s *story) standing(ctx context.Context) {
	if s.screen.Live {
		return
	}
	point, err := s.watch.upTo(ctx, time.Now())
	if err != nil {
		return // there is nothing newer to show
	}
	s.screen.Say(s.table(point)...)
}
