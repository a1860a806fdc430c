package main

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// The plot covers this time before and after the kill, in seconds.
const plotBefore, plotAfter = 1, 8

// plotStep is the interval for which the slowest put is shown.
const plotStep = 50 * time.Millisecond

// point holds two times in ms: from the kill until a put was acknowledged, and how long that put
// had waited.
type point [2]float64

// plotKill records the puts at both followers across a kill of the leader.
func plotKill(s server) (r result, err error) {
	_, err = repeat(s, equipment{}, 1, func(t *trial) (figures, error) {
		time.Sleep(plotBefore * time.Second)
		killed := time.Now()
		t.members[t.leader].Kill()
		time.Sleep(plotAfter * time.Second)
		slowest := make([]point, (plotBefore+plotAfter)*time.Second/plotStep)
		for _, writer := range pick(t.writers, others(t.leader)...) {
			for _, wait := range writer.waits(t.begun) {
				step := int(wait.ended.Sub(t.begun) / plotStep)
				if step < len(slowest) && wait.milliseconds() > slowest[step][1] {
					slowest[step] = point{math.Round(milliseconds(wait.ended.Sub(killed))), wait.milliseconds()}
				}
			}
		}
		r.Points = slices.DeleteFunc(slowest, func(p point) bool { return p[1] == 0 })
		return nil, nil
	})
	return r, err
}

// plot draws the points of each server, with a logarithmic axis from 0.1 ms to 10 s.
func plot(byServer map[string]result) string {
	const width, height, left, right, top, bottom = 720.0, 360.0, 64.0, 20.0, 36.0, 48.0
	x := func(ms float64) float64 {
		return left + (width-left-right)*(ms/1000+plotBefore)/(plotBefore+plotAfter)
	}
	y := func(ms float64) float64 { return height - bottom - (height-top-bottom)*(math.Log10(max(ms, 0.1))+1)/5 }
	var svg strings.Builder
	add := func(format string, values ...any) { fmt.Fprintf(&svg, format+"\n", values...) }
	add(`<svg xmlns="http://www.w3.org/2000/svg" width="%g" height="%g" font-family="sans-serif" font-size="12">`, width, height)
	add(`<rect width="100%%" height="100%%" fill="white"/>`)
	for decade, label := range []string{"0.1 ms", "1 ms", "10 ms", "100 ms", "1 s", "10 s"} {
		at := y(math.Pow(10, float64(decade-1)))
		add(`<path d="M%g %.1fH%g" stroke="#ddd"/><text x="%g" y="%.1f" text-anchor="end">%s</text>`, left, at, width-right, left-6, at+4, label)
	}
	for second := -plotBefore; second <= plotAfter; second++ {
		add(`<text x="%.1f" y="%g" text-anchor="middle">%d s</text>`, x(float64(second*1000)), height-bottom+18, second)
	}
	add(`<path d="M%.1f %gV%g" stroke="#555" stroke-dasharray="4"/>`, x(0), top, height-bottom)
	add(`<text x="%.1f" y="%g" text-anchor="middle">the leader is killed</text>`, x(0), top-12)
	add(`<text x="%g" y="%g" text-anchor="middle">the slowest put of each 50 ms, when it was acknowledged; a line shows how long it waited</text>`, width/2, height-8)
	for i, s := range columns {
		add(`<g fill="%s"><text x="%d" y="%g" font-weight="bold">● %s</text>`, s.color, 500+100*i, top-12, s.title)
		for _, p := range byServer[s.name].Points {
			add(`<circle cx="%.1f" cy="%.1f" r="2.2"/>`, x(p[0]), y(p[1]))
			if p[1] > milliseconds(plotStep) {
				add(`<path d="M%.1f %.1fH%.1f" stroke="%s"/>`, x(p[0]-p[1]), y(p[1]), x(p[0]), s.color)
			}
		}
		add(`</g>`)
	}
	add(`</svg>`)
	return svg.String()
}
