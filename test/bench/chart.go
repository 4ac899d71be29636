package main

import (
	"bytes"
	"fmt"
	"html"
	"slices"
	"strings"
)

// The chart's dimensions, in pixels.
const (
	chartMargin  = 16
	chartHeading = 56
	panelWidth   = 452
	panelHeading = 24
	panelGap     = 16
	labelWidth   = 208
	longestBar   = 176
	barPitch     = 19
)

// chartStyle paints its own background, because the theme of a page can differ from the browser's.
const chartStyle = `<style>
text { font: 12px system-ui, sans-serif; fill: #1f2328 }
.page { fill: #ffffff } .bar { fill: #8c959f } .own { fill: #0969da } .note { fill: #59636e }
.title { font-weight: 600 } .heading { font-weight: 600; font-size: 16px }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 }
  .page { fill: #0d1117 } .bar { fill: #6e7681 } .own { fill: #4493f8 } .note { fill: #9198a1 }
}
</style>
`

// A panel is the part of the chart that shows one workload. It has one result per broker.
type panel struct {
	title string
	bars  []result
}

// panels returns the medians by workload. It omits the disk, and workload l, whose rate is fixed.
func panels(all []result) []panel {
	var ps []panel
	for _, rounds := range groups(all) {
		r := summary(rounds)
		name, variant, _ := strings.Cut(r.work, ", ")
		w, err := findWorkload(name)
		if err != nil || name == "l" || r.id == diskID {
			continue
		}
		title := name + ": " + w.title
		if variant != "" {
			title += ", " + variant
		}
		if len(ps) == 0 || ps[len(ps)-1].title != title {
			ps = append(ps, panel{title: title})
		}
		ps[len(ps)-1].bars = append(ps[len(ps)-1].bars, r)
	}
	return ps
}

// chart returns an SVG bar chart of the message rates, with two panels in a row.
func chart(all []result) []byte {
	var body bytes.Buffer
	y := chartHeading
	for row := range slices.Chunk(panels(all), 2) {
		bars := 0
		for i, p := range row {
			p.draw(&body, chartMargin+i*panelWidth, y)
			bars = max(bars, len(p.bars))
		}
		y += panelHeading + bars*barPitch + panelGap
	}
	return fmt.Appendf(nil, `<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" role="img">
<title>Messages per second by workload and broker</title>
%[3]s<rect class="page" width="100%%" height="100%%" rx="6"/>
<text class="heading" x="%[4]d" y="26">Messages per second</text>
<text class="note" x="%[4]d" y="44">Median of the rounds. Longer is faster. Each workload has its own scale.</text>
%[5]s</svg>
`, 2*chartMargin+2*panelWidth, y, chartStyle, chartMargin, body.Bytes())
}

// draw writes the panel with its upper left corner at x and y.
func (p panel) draw(svg *bytes.Buffer, x, y int) {
	fmt.Fprintf(svg, `<text class="title" x="%d" y="%d">%s</text>`+"\n", x, y+16, html.EscapeString(p.title))
	var highest float64
	for _, r := range p.bars {
		highest = max(highest, r.rate)
	}
	for i, r := range p.bars {
		top := y + panelHeading + i*barPitch
		fmt.Fprintf(svg, `<text x="%d" y="%d">%s</text>`, x, top+12, html.EscapeString(r.system))
		if r.absent != "" {
			fmt.Fprintf(svg, `<text class="note" x="%d" y="%d">%s</text>`+"\n", x+labelWidth, top+12, html.EscapeString(r.absent))
			continue
		}
		class, length := "bar", max(1, int(longestBar*r.rate/highest))
		if strings.HasPrefix(r.system, "Quorate") && !strings.HasPrefix(r.id, "other") {
			class = "own"
		}
		fmt.Fprintf(svg, `<rect class="%s" x="%d" y="%d" width="%d" height="14"/><text x="%d" y="%d">%s</text>`+"\n",
			class, x+labelWidth, top+1, length, x+labelWidth+length+5, top+12, formatNumber(r.rate))
	}
}
