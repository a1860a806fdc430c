package twin

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"text/tabwriter"
)

var sideNames = [2]string{"reference", "candidate"}

// String returns the verdict in one line.
func (o Outcome) String() string {
	line := fmt.Sprintf("%-10s %s", o.Verdict(), o.Schedule)
	for i, names := range [][]string{o.Worse, o.Traded, o.Better} {
		if names != nil {
			line += fmt.Sprintf(" | %s: %s", []string{"worse", "traded", "better"}[i], strings.Join(names, "; "))
		}
	}
	return line
}

// Details returns the verdict, and the figures and errors of each run side by side. Figures that are always
// about zero are left out.
func (j *Judge) Details(o Outcome) string {
	var text strings.Builder
	fmt.Fprintf(&text, "%-10s %s\n", o.Verdict(), o.Schedule)
	table := tabwriter.NewWriter(&text, 0, 0, 3, ' ', 0)
	fmt.Fprintf(table, "\t\t%s\t%s\t\n", j.Servers[reference].Label, j.Servers[candidate].Label)
	addRow := func(f Figure, note string) {
		if slices.ContainsFunc(f.values(slices.Concat(o.Runs[:]...)), func(v float64) bool { return v >= 0.05 }) {
			fmt.Fprintf(table, "\t%s\t%s\t%s\t%s\n", f.Name, show(f.values(o.Runs[reference])...), show(f.values(o.Runs[candidate])...), note)
		}
	}
	for _, f := range Figures {
		switch {
		case slices.Contains(o.Worse, f.Name):
			addRow(f, "WORSE")
		case slices.Contains(o.Traded, f.Name):
			addRow(f, "traded: "+tradeFor(o, f.Name))
		case slices.Contains(o.Better, f.Name):
			addRow(f, "better")
		default:
			addRow(f, "")
		}
	}
	for _, f := range mishaps(slices.Concat(o.Runs[:]...)) {
		addRow(f, "")
	}
	_ = table.Flush()
	for _, r := range o.Runs[candidate] {
		if r.Broken != "" {
			fmt.Fprintln(&text, r.Broken)
		}
	}
	if o.Err != nil {
		fmt.Fprintln(&text, o.Err)
	}
	return text.String()
}

// mishaps returns a figure for each error of a client, and for each watch and lease that has ended.
func mishaps(runs []*Run) (figures []Figure) {
	list := func(r *Run) (names []string) {
		for _, c := range r.Calls {
			if c.hasFailed() && c.Kind != "hasty" {
				verb := map[bool]string{true: "write", false: "read"}[c.isWrite()]
				names = append(names, fmt.Sprintf("  %s %s: %.70s", c.Client, verb, strings.TrimPrefix(c.Error, "rpc error: code = ")))
			}
		}
		for _, name := range r.Ended {
			names = append(names, "  ended: "+name)
		}
		return names
	}
	seen := map[string]bool{}
	for _, r := range runs {
		for _, name := range list(r) {
			seen[name] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(seen)) {
		figures = append(figures, Figure{Name: name, of: func(r *Run) float64 { return count(list(r), func(n string) bool { return n == name }) }})
	}
	return figures
}

func show(values ...float64) string {
	var words []string
	for _, v := range values {
		words = append(words, fmt.Sprint(math.Round(v*10)/10))
	}
	return strings.Join(words, " ")
}

// Summary counts the verdicts, and adds up each figure over the first run of each schedule.
func (j *Judge) Summary(outcomes []Outcome) string {
	verdicts := map[string]int{}
	var first [2][]*Run
	for _, o := range outcomes {
		if verdicts[o.Verdict()]++; o.Err == nil {
			first[reference], first[candidate] = append(first[reference], o.Runs[reference][0]), append(first[candidate], o.Runs[candidate][0])
		}
	}
	var text strings.Builder
	fmt.Fprintf(&text, "%d schedules: %d wins, %d ties, %d with stated trades, %d with a loss, %d with a broken promise, %d unfinished\n\n",
		len(outcomes), verdicts["win"], verdicts["tie"], verdicts["trade"], verdicts["loss"], verdicts["broken"], verdicts["unfinished"])
	fmt.Fprintf(&text, "| sum over the first run of each | %s | %s |\n|---|---|---|\n", j.Servers[reference].Label, j.Servers[candidate].Label)
	calls := func(k class) func(*Run) float64 { return func(r *Run) float64 { return count(r.Calls, k.contains) } }
	totals := []Figure{
		{Name: "writes, all endpoints", of: calls(writesOfAll)}, {Name: "writes, pinned", of: calls(pinnedWrites)},
		{Name: "reads, all endpoints", of: calls(readsOfAll)}, {Name: "reads, pinned", of: calls(pinnedReads)},
	}
	for _, f := range slices.Concat(totals, Figures) {
		fmt.Fprintf(&text, "| %s | %.0f | %.0f |\n", f.Name, f.sum(first[reference]), f.sum(first[candidate]))
	}
	return text.String()
}

func (f Figure) sum(runs []*Run) (sum float64) {
	for _, value := range f.values(runs) {
		sum += value
	}
	return sum
}
