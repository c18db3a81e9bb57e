package fedbench

import (
	"fmt"
	"math"
	"strings"
)

// The size of one panel of the plot and its margins, in SVG units.
const (
	panelWidth, panelHeight = 300, 200
	marginX, marginY        = 35, 40
	columns                 = 3
)

type panel struct {
	title string
	value func(Result) float64
}

var panels = []panel{
	{"Idle, up to 30 exporters (kB/s)", func(r Result) float64 { return r.IdleBytesPerSecond / 1e3 }},
	{"One join, per member (kB)", func(r Result) float64 { return r.JoinBytes / 1e3 }},
	{"Heap after 1,000 documents (MB)", func(r Result) float64 { return r.DocumentHeapBytes / 1e6 }},
	{"Endpoint change, p99 (s)", func(r Result) float64 { return r.ChangeSeconds }},
	{"Eviction, p99 (s)", func(r Result) float64 { return r.EvictionSeconds }},
	{"Root CA rotation (s)", func(r Result) float64 { return r.RotationSeconds }},
}

// Plot returns an SVG image with one panel per figure. The results must be sorted by size, and there must be one.
func Plot(results []Result) []byte {
	var out strings.Builder
	width, height := columns*panelWidth, len(panels)/columns*panelHeight+marginY
	fmt.Fprintf(&out, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d"`, width, height)
	fmt.Fprintf(&out, ` font-family="sans-serif" font-size="12" text-anchor="middle">`+"\n")
	fmt.Fprintf(&out, `<rect width="%d" height="%d" fill="white"/>`+"\n", width, height)
	for i, p := range panels {
		fmt.Fprintf(&out, `<g transform="translate(%d %d)">`+"\n", i%columns*panelWidth, i/columns*panelHeight)
		p.draw(&out, results)
		out.WriteString("</g>\n")
	}
	const caption = "Simulated, by number of members (logarithmic). Hollow points: only a sample of the members holds every catalogue."
	fmt.Fprintf(&out, `<text x="%d" y="%d">%s</text>`+"\n</svg>\n", width/2, height-marginY/2, caption)
	return []byte(out.String())
}

func (p panel) draw(out *strings.Builder, results []Result) {
	const bottom, right = panelHeight - marginY, panelWidth - marginX
	first, last := math.Log(float64(results[0].Members)), math.Log(float64(results[len(results)-1].Members))
	most := 1e-9
	for _, r := range results {
		most = max(most, p.value(r))
	}
	var line []string
	var points strings.Builder
	for _, r := range results {
		x := marginX + (math.Log(float64(r.Members))-first)/max(last-first, 1e-9)*(right-marginX)
		y := bottom - p.value(r)/most*(bottom-marginY-10)
		line = append(line, fmt.Sprintf("%.1f,%.1f", x, y))
		fill := "#1f77b4"
		if r.Sampled < r.Members {
			fill = "white"
		}
		fmt.Fprintf(&points, `<circle cx="%.1f" cy="%.1f" r="3.5" fill="%s" stroke="#1f77b4"/>`, x, y, fill)
		fmt.Fprintf(&points, `<text x="%.1f" y="%.1f">%s</text>`, x, y-8, label(p.value(r)))
		fmt.Fprintf(&points, `<text x="%.1f" y="%d" fill="#666">%d</text>`+"\n", x, bottom+16, r.Members)
	}
	fmt.Fprintf(out, `<text x="%d" y="20" font-weight="bold">%s</text>`+"\n", panelWidth/2, p.title)
	fmt.Fprintf(out, `<path d="M%d %dH%d" stroke="#999"/>`+"\n", marginX, bottom, right)
	fmt.Fprintf(out, `<polyline points="%s" fill="none" stroke="#1f77b4" stroke-width="2"/>`+"\n", strings.Join(line, " "))
	out.WriteString(points.String())
}

// label has three significant digits, and no exponent.
func label(v float64) string {
	if v >= 100 {
		return fmt.Sprintf("%.0f", v)
	}
	return fmt.Sprintf("%.3g", v)
}
