package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strings"
)

// The goal, at each size: no ratio is above worstRatio, and at most one in ten is above usualRatio.
const worstRatio, usualRatio = 1, 0.5

// exemptions names the rows that are bound by the same work on both sides, and that work. The goal leaves them out.
var exemptions = map[string]string{
	"first login":          "both sides compute the same bcrypt hash",
	"etcd gateway, ranges": "both sides let the kernel splice the same bytes between sockets",
}

// A result is one kind of work on both sides. Its ratios are 0 at a size that lacks a side.
type result struct {
	Work   string  `json:"work"`
	Size   string  `json:"size"`
	Small  float64 `json:"small"`
	Large  float64 `json:"large"`
	Exempt string  `json:"exempt,omitempty"`

	oursSmall, peerSmall, ours, peer row
}

// results has the worst ratio first.
type results struct {
	Rows     []*result `json:"rows"`
	Failures []string  `json:"failures,omitempty"`
}

func ratio(ours, peer row) float64 {
	if peer.CPU == 0 || ours.Error+peer.Error != "" {
		return 0
	}
	return math.Ceil(ours.CPU/peer.CPU*1000) / 1000
}

func readResults(path string) (all results) {
	byWork := map[string]*result{}
	for lines := json.NewDecoder(bytes.NewReader(must(os.ReadFile(path)))); lines.More(); {
		var line row
		check(lines.Decode(&line))
		c := cmp.Or(byWork[line.Work], &result{Work: line.Work, Exempt: exemptions[line.Work]})
		switch byWork[line.Work] = c; {
		case line.Ours && line.Large:
			c.ours = line
		case line.Ours:
			c.oursSmall = line
		case line.Large:
			c.peer = line
		default:
			c.peerSmall = line
		}
	}
	for _, work := range slices.Sorted(maps.Keys(byWork)) {
		c := byWork[work]
		for _, line := range []row{c.oursSmall, c.peerSmall, c.ours, c.peer} {
			if line.Error != "" {
				all.Failures = append(all.Failures, fmt.Sprintf("%s (ours: %v, large: %v): %s", work, line.Ours, line.Large, line.Error))
			}
		}
		c.Size, c.Small, c.Large = strings.TrimSpace(cmp.Or(c.ours.Size, c.oursSmall.Size)), ratio(c.oursSmall, c.peerSmall), ratio(c.ours, c.peer)
		if c.Small+c.Large > 0 {
			all.Rows = append(all.Rows, c)
		}
	}
	slices.SortStableFunc(all.Rows, func(a, b *result) int { return cmp.Compare(max(b.Small, b.Large), max(a.Small, a.Large)) })
	return all
}

func (all results) print() {
	fmt.Println("| work | size | ours, ms | peer, ms | CPU ratio | at the small size | growth, ours/peer | MiB, ours/peer | MiB written | wall, ms |")
	fmt.Println(strings.Repeat("|---", 10) + "|")
	for _, c := range all.Rows {
		fmt.Printf("| %s | %s | %.0f | %.0f | %.2f | %.2f | %.1f/%.1f | %.0f/%.0f | %.0f/%.0f | %.0f/%.0f |\n", c.Work, c.Size, c.ours.CPU, c.peer.CPU,
			c.Large, c.Small, c.ours.CPU/c.oursSmall.CPU, c.peer.CPU/c.peerSmall.CPU,
			c.ours.Memory, c.peer.Memory, c.ours.Written, c.peer.Written, c.ours.Wall, c.peer.Wall)
	}
	for _, failure := range all.Failures {
		fmt.Println("failed:", failure)
	}
}

// meetGoal also prints the counts on which its answer rests.
func (all results) meetGoal() bool {
	met := len(all.Rows) > 0 && len(all.Failures) == 0
	for _, size := range []string{"small", "large"} {
		above := func(limit float64) (rows int) {
			for _, c := range all.Rows {
				if c.Exempt == "" && (size == "small" && c.Small > limit || size == "large" && c.Large > limit) {
					rows++
				}
			}
			return rows
		}
		fmt.Printf("%s: of %d rows that are not exempt, %d are above %v, and %d above %v\n", size, above(0), above(usualRatio), usualRatio, above(worstRatio), worstRatio)
		met = met && above(worstRatio) == 0 && above(usualRatio)*10 <= above(0)
	}
	return met
}
