package twin

import (
	_ "embed"
	"slices"
	"strings"
)

//go:embed gate.tsv
var gateText string

// gateRow is a small schedule that every change must pass.
type gateRow struct {
	schedule Schedule
	// zero names the figures that must be 0 even where etcd's are not.
	zero []string
}

var gate = func() (all []gateRow) {
	for _, row := range rows(gateText) {
		s, err := Parse(row[0])
		if err != nil {
			panic(err)
		}
		all = append(all, gateRow{s, slices.DeleteFunc(strings.Split(row[1], "; "), func(name string) bool { return name == "-" })})
	}
	return all
}()

// Gate returns the schedules of gate.tsv.
func Gate() (schedules []Schedule) {
	for _, row := range gate {
		schedules = append(schedules, row.schedule)
	}
	return schedules
}
