// Package growth measures how the cost of each command, dashboard page and process grows with a mesh: `make bench-growth`.
//
// Each shape adds n and then 10 n of something to the same small application. A cell of the result has the CPU milliseconds of all
// processes at both sizes, or their private MiB. No figure fails the run, but a command that fails does.
package growth

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
)

var (
	binDir     = flag.String("bin", "", "absolute path of the directory with the binaries")
	rowPattern = flag.String("rows", "", "measure only the cells whose SHAPE/ROW matches this regular expression")
)

const (
	root = "../../.."
	// scale is the ratio of the two sizes.
	scale = 10
	// A row may grow by linearLimit if it uses what grows, and by constantLimit otherwise.
	linearLimit, constantLimit = 1.5 * scale, 2
	// noiseMs and noiseMiB are added to the limit.
	noiseMs, noiseMiB = 60, 10
	// leastMs replaces a smaller cost at the usual size, which the start of the CLI would hide.
	leastMs = 20
	// attempts is how often a row above its limit is measured. The lowest figure counts, because noise only adds.
	attempts = 3
)

// figure is one measurement. Fixed is the part of its value that goes into starting the CLI.
type figure struct {
	value, fixed float64
	stopped      bool // at maxRowMs
}

func (f figure) String() string {
	if f.stopped {
		return fmt.Sprintf(">%.0f", f.value)
	}
	return fmt.Sprintf("%.0f", f.value)
}

// fault says what is wrong with a row's growth from one figure to another, or returns "".
func fault(s shape, r row, small, large figure) string {
	limit, least, noise, text := float64(constantLimit), float64(leastMs), float64(noiseMs), "grows with what it does not use"
	if r.readsAll || s.usedBy != "" && regexp.MustCompile(s.usedBy).MatchString(r.name) {
		limit, text = linearLimit, "grows faster than its input"
	}
	if strings.HasSuffix(r.name, "MiB") {
		least, noise = 0, noiseMiB
	}
	fixed := min(small.fixed, large.fixed) // they differ only by noise
	if large.stopped || large.value-fixed > limit*max(least, small.value-fixed)+noise {
		return text
	}
	return ""
}

func BenchmarkGrowth(b *testing.B) {
	selected, err := regexp.Compile(*rowPattern)
	check(b, err)
	isolate(b)
	header, cells := "ROW", map[string]string{}
	var named []string
	for _, s := range shapes {
		wanted := slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return !selected.MatchString(s.name + "/" + r.name) })
		if len(wanted) == 0 {
			continue
		}
		small, large := map[string]figure{}, map[string]figure{}
		b.Run(s.name, func(b *testing.B) {
			measure(b, s, s.usual, wanted, small, func(row, figure) bool { return false })
			measure(b, s, scale*s.usual, wanted, large, func(r row, f figure) bool { return fault(s, r, small[r.name], f) != "" })
		})
		header += fmt.Sprintf("\t%s %d", s.name, s.usual)
		for _, r := range rows {
			cells[r.name] += "\t"
			f, measured := large[r.name]
			if !measured {
				continue
			}
			cells[r.name] += fmt.Sprint(small[r.name], "/", f)
			if text := fault(s, r, small[r.name], f); text != "" {
				cells[r.name] += "!"
				named = append(named, fmt.Sprintf("%s/%s %s: %v to %v", s.name, r.name, text, small[r.name], f))
			}
		}
	}
	if len(cells) == 0 {
		b.Fatalf("nothing matches ROWS=%s; shapes_test.go and rows_test.go have the names", selected)
	}
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, header)
	for _, r := range rows {
		if strings.TrimSpace(cells[r.name]) != "" {
			fmt.Fprintf(table, "%.44s%s\n", r.name, cells[r.name])
		}
	}
	check(b, table.Flush())
	fmt.Printf("\nCells above their limit: %d\n%s\n", len(named), strings.Join(named, "\n"))
}

// measure runs rows in a new mesh, and repeats those that are suspect.
func measure(b *testing.B, s shape, n int, wanted []row, out map[string]figure, suspect func(row, figure) bool) {
	m := newMesh(b, s, n)
	defer m.stop()
	for _, r := range wanted {
		f, once := m.setup[r.name]
		if !once {
			f = m.run(r)
		}
		for i := 1; i < attempts && !once && !f.stopped && suspect(r, f); i++ {
			m.startDashboard() // it caches pages
			if again := m.run(r); again.value < f.value {
				f = again
			}
		}
		out[r.name] = f
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
