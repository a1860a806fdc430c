package differential

import (
	"cmp"
	"maps"
	"slices"
)

// catchUp is the percentage of steps that are chosen in order to produce the rarest feature.
const catchUp = 50

// balance learns from earlier steps which choices of the menu produce which features.
type balance struct {
	// least is the wanted minimum count of each feature.
	least int
	// drawn is the number of times that each choice was used, and brought counts the features that
	// it produced.
	drawn   []int
	brought []map[string]int
}

// drawBalanced creates a step from one of the choices.
func (g *generator) drawBalanced(menu []choice) planned {
	b := g.balance
	if b == nil {
		return menu[g.draw(menu)].make()
	}
	for len(b.drawn) < len(menu) {
		b.drawn, b.brought = append(b.drawn, 0), append(b.brought, map[string]int{})
	}
	i := -1
	if g.percent(catchUp) {
		i = b.towardsRarest(g.counts)
	}
	if i < 0 {
		i = g.draw(menu)
	}
	before := maps.Clone(g.counts)
	p := menu[i].make()
	b.drawn[i]++
	b.brought[i][p.feature]++
	for feature, n := range g.counts {
		b.brought[i][feature] += n - before[feature]
	}
	return p
}

// towardsRarest returns the choice that most often produces the rarest feature. It returns -1 if
// every feature is frequent enough, or if no choice produces the rare ones.
func (b *balance) towardsRarest(counts map[string]int) int {
	rare := slices.DeleteFunc(slices.Sorted(maps.Keys(counts)), func(f string) bool { return counts[f] >= b.least })
	slices.SortStableFunc(rare, func(x, y string) int { return cmp.Compare(counts[x], counts[y]) })
	for _, feature := range rare {
		best, shareMax := -1, 0.0
		for i, brought := range b.brought {
			if share := float64(brought[feature]) / float64(max(1, b.drawn[i])); share > shareMax {
				best, shareMax = i, share
			}
		}
		if best >= 0 {
			return best
		}
	}
	return -1
}
