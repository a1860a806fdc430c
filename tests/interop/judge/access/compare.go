package access

import (
	"bufio"
	"compress/gzip"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
)

// A recording has the verdicts of the real server for one seed.
type recording struct {
	Version string `json:"version"`
	Seed    uint64 `json:"seed"`
	// The number of scenarios in each family.
	Size    int `json:"size"`
	records map[string]record
}

func (r recording) write(path string, records []record) error {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	packed := must(gzip.NewWriterLevel(file, gzip.BestCompression))
	fmt.Fprintln(packed, text(r))
	for _, one := range records {
		fmt.Fprintln(packed, text(one))
	}
	return errors.Join(packed.Close(), file.Close())
}

func readRecording(path string) (recording, error) {
	r := recording{records: map[string]record{}}
	file, err := os.Open(path)
	if err != nil {
		return r, err
	}
	defer file.Close()
	unpacked, err := gzip.NewReader(bufio.NewReader(file))
	if err != nil {
		return r, err
	}
	lines := json.NewDecoder(unpacked)
	for err = lines.Decode(&r); err == nil; {
		var one record
		if err = lines.Decode(&one); err == nil {
			r.records[one.Case] = one
		}
	}
	if err == io.EOF {
		return r, nil
	}
	return r, err
}

// The kinds of differences, the worst first. The first two cannot be listed as known.
const (
	letsIn  = "lets-in"
	exposed = "exposes"
	refuses = "refuses"
	result  = "result"
	wording = "wording"
)

// difference names how our verdict differs from the real one. It is empty if they are equal.
func difference(real, ours verdict) string {
	switch {
	case ours.Exposed && !real.Exposed:
		return exposed
	case allows(ours) && !allows(real):
		return letsIn
	case allows(real) && !allows(ours):
		return refuses
	case real.Code != ours.Code || real.Result != ours.Result || real.Exposed != ours.Exposed:
		return result
	case real.Message != ours.Message || !slices.Equal(real.Warnings, ours.Warnings):
		return wording
	}
	return ""
}

// allows is true for a success, unless it is a review whose answer is no.
func allows(v verdict) bool {
	return v.Code < 400 && !strings.Contains(v.Result, `"status.allowed":false`)
}

//go:embed known.tsv
var knownTable string

// A known difference. The patterns are matched against the two verdicts.
type known struct {
	kind       string
	real, ours *regexp.Regexp
	reason     string
}

func knownDifferences() []known {
	var all []known
	for line := range strings.Lines(knownTable) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		row := strings.Split(strings.TrimSpace(line), "\t")
		if len(row) != 4 || !slices.Contains([]string{refuses, result, wording}, row[0]) {
			panic("known.tsv: a row is `refuses`, `result` or `wording`, two patterns and a reason: " + line)
		}
		all = append(all, known{row[0], regexp.MustCompile(row[1]), regexp.MustCompile(row[2]), row[3]})
	}
	return all
}

func (k known) explains(kind string, real, ours record) bool {
	return k.kind == kind && k.real.MatchString(real.verdict.String()) && k.ours.MatchString(ours.verdict.String()+" "+ours.shown)
}
