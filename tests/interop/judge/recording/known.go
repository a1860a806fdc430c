package recording

import (
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"mainstay.dev/tests/interop/judge/tables"
	"mainstay.dev/tests/interop/judge/verdicts"
)

// Key identifies a difference: its case, the request and the aspect.
func Key(d verdicts.Difference) string { return fmt.Sprint(d.ID(), "/", d.Step, "/", d.Aspect) }

// SaveKnown writes the table of known differences. If no reason is listed for a difference, its row also includes the
// Cause text.
func SaveKnown(file string, differences []verdicts.Difference, reasons verdicts.Reasons) error {
	var rows []string
	for _, d := range differences {
		reason, about := reasons.Of(d), fmt.Sprint(path.Base(d.Case.Kind), " ", d.Case.Phase, " ", d.Case.Field, " ", d.Case.Mistake)
		if reason == verdicts.Open {
			about += ": " + d.Cause
		}
		rows = append(rows, reason+"\t"+Key(d)+"\t"+strings.Join(strings.Fields(strings.ToValidUTF8(about, "")), " ")+"\n")
	}
	slices.Sort(rows)
	return os.WriteFile(file, []byte("reason\tdifference\tabout\n"+strings.Join(slices.Compact(rows), "")), 0o644)
}

// LoadKnown returns the name of the reason for each key.
func LoadKnown(file string) (map[string]string, error) {
	rows, err := tables.Rows(file)
	known := map[string]string{}
	for _, row := range rows {
		known[row["difference"]] = row["reason"]
	}
	return known, err
}

// Unexpected returns the differences that are not known, and the known ones that are gone.
func Unexpected(known map[string]string, differences []verdicts.Difference) (unlisted []verdicts.Difference, gone []string) {
	found := map[string]bool{}
	for _, d := range differences {
		found[Key(d)] = true
		if _, listed := known[Key(d)]; !listed {
			unlisted = append(unlisted, d)
		}
	}
	for key := range known {
		if !found[key] {
			gone = append(gone, key)
		}
	}
	slices.Sort(gone)
	return unlisted, gone
}
