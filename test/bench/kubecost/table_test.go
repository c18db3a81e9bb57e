package kubecost

import (
	"fmt"
	"math"
	"os"
	"slices"
	"testing"
	"text/tabwriter"
)

// The most by which the ratios of a run's two halves may differ.
const proxyTolerance, planeTolerance = 0.03, 0.10

type table struct {
	meshes    []contender // the last is the reference
	rows      []string
	values    map[[2]string][]float64 // of each round, by row and contender
	tolerance map[string]float64      // of the rows that must repeat
}

func (t trial) record(value float64, format string, args ...any) {
	row := fmt.Sprintf(format, args...)
	if !slices.Contains(t.results.rows, row) {
		t.results.rows = append(t.results.rows, row)
	}
	cell := [2]string{row, t.mesh.name()}
	t.results.values[cell] = append(t.results.values[cell], value)
}

// recordRepeating is record for a row whose ratio must be the same in both halves of the run.
func (t trial) recordRepeating(value, tolerance float64, row string) {
	t.results.tolerance[row] = tolerance
	t.record(value, "%s", row)
}

// print gives the median of each cell, the median of its rounds' ratios to the reference, and that of each half of the rounds.
func (t *table) print(b *testing.B) {
	w, reference := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0), t.meshes[len(t.meshes)-1].name()
	load, _ := os.ReadFile("/proc/loadavg")
	fmt.Fprintf(w, "\n(ratio to %s) [in each half]; load %.1f", reference, number(string(load)))
	for _, m := range t.meshes {
		fmt.Fprint(w, "\t", m.name())
	}
	for _, row := range t.rows {
		fmt.Fprint(w, "\n", row)
		for _, m := range t.meshes {
			values, divisors := t.values[[2]string{row, m.name()}], t.values[[2]string{row, reference}]
			if values == nil {
				fmt.Fprint(w, "\tfailed")
				continue
			}
			fmt.Fprintf(w, "\t%.1f", median(values))
			if m.name() != reference && len(divisors) == len(values) {
				fmt.Fprint(w, t.compare(b, row, values, divisors))
			}
		}
	}
	fmt.Fprintln(w)
	_ = w.Flush()
}

func (t *table) compare(b *testing.B, row string, values, divisors []float64) string {
	ratios := make([]float64, len(values))
	for i := range ratios {
		ratios[i] = values[i] / divisors[i]
	}
	text := fmt.Sprintf(" (%.2f)", median(ratios))
	if len(ratios) == 1 {
		return text
	}
	first, second := median(ratios[:len(ratios)/2]), median(ratios[len(ratios)/2:])
	if most := t.tolerance[row]; most > 0 && math.Abs(first/second-1) > most {
		b.Errorf("%s: the ratio was %.3f and then %.3f, which differ by over %.0f%%; measure more rounds", row, first, second, 100*most)
	}
	return text + fmt.Sprintf(" [%.2f, %.2f]", first, second)
}
