// Package recording keeps cases with the real server's verdicts, so that they can be replayed
// without it. It holds the cases themselves, and so does not depend on the generator or the examples.
package recording

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"sync"

	"mainstay.dev/tests/interop/judge/cases"
	"mainstay.dev/tests/interop/judge/servers"
	"mainstay.dev/tests/interop/judge/tree"
	"mainstay.dev/tests/interop/judge/verdicts"
)

// Recording is the content of the file.
type Recording struct {
	// Version is the real server's version.
	Version  string          `json:"version"`
	Fixtures []cases.Request `json:"fixtures"`
	// OpenAPI has a digest of each part of the real server's documents.
	OpenAPI map[string]string `json:"openapi"`
	Suites  []Suite           `json:"suites"`
	mutex   sync.Mutex
}

// Suite has the real server's verdicts for each of its cases, as Digested returns them.
type Suite struct {
	*cases.Suite
	Verdicts [][]verdicts.Verdict `json:"verdicts"`
}

// Digested keeps codes, reasons and fields, and replaces texts and objects with short digests.
func Digested(full []verdicts.Verdict) (digested []verdicts.Verdict) {
	for _, v := range full {
		if v.Text != nil {
			v.Text = []string{Digest(v.Text)}
		}
		if v.Warnings != nil {
			v.Warnings = []string{Digest(v.Warnings)}
		}
		if v.Object != nil {
			v.Object = Digest(v.Object)
		}
		if v.Owners != nil {
			v.Owners = Digest(v.Owners)
		}
		digested = append(digested, v)
	}
	return digested
}

// Digest is short: it only has to tell a value from a changed one.
func Digest(value any) string { return cases.Digest(value)[:6] }

// Add records those cases of a suite that have verdicts. It may be called concurrently.
func (r *Recording) Add(suite *cases.Suite, real [][]verdicts.Verdict) {
	recorded := Suite{Suite: &cases.Suite{Resource: suite.Resource, Setup: suite.Setup}}
	order := make([]int, len(real))
	for i := range order {
		order[i] = i
	}
	// Cases of one example compress well together.
	slices.SortStableFunc(order, func(a, b int) int { return strings.Compare(suite.Cases[a].Source, suite.Cases[b].Source) })
	for _, i := range order {
		if real[i] != nil {
			recorded.Cases, recorded.Verdicts = append(recorded.Cases, suite.Cases[i]), append(recorded.Verdicts, Digested(real[i]))
		}
	}
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if recorded.Cases != nil {
		r.Suites = append(r.Suites, recorded)
	}
}

// Save writes compressed JSON.
func (r *Recording) Save(file string) error {
	slices.SortStableFunc(r.Suites, func(a, b Suite) int {
		return cmp.Or(strings.Compare(a.Resource, b.Resource), strings.Compare(a.Cases[0].Source, b.Cases[0].Source))
	})
	var compressed bytes.Buffer
	writer, _ := gzip.NewWriterLevel(&compressed, gzip.BestCompression)
	_, err := io.WriteString(writer, tree.Text(r))
	return errors.Join(err, writer.Close(), os.WriteFile(file, compressed.Bytes(), 0o644))
}

// Load reads what Save has written.
func Load(file string) (*Recording, error) {
	compressed, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	reader, err := gzip.NewReader(bytes.NewReader(compressed))
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(reader)
	r := &Recording{}
	return r, errors.Join(err, tree.Decode(text, r))
}

// Replay runs the cases on a prepared server. A difference shows our verdict in full.
func (r *Recording) Replay(server *servers.Server, workers int) (*verdicts.Report, error) {
	var suites []*cases.Suite
	real := map[*cases.Suite][][]verdicts.Verdict{}
	for _, recorded := range r.Suites {
		suites, real[recorded.Suite] = append(suites, recorded.Suite), recorded.Verdicts
	}
	report := &verdicts.Report{}
	return report, cases.InParallel(suites, workers, func(suite *cases.Suite) error {
		replies, err := server.Run(suite.Setup, suite.Cases)
		if err != nil {
			return err
		}
		for i, one := range suite.Cases {
			ours := verdicts.Of(suite.Setup, one, replies[i])
			report.Add(suite, one, real[suite][i], Digested(ours), func(d *verdicts.Difference) {
				d.Real, d.Ours = tree.Text(real[suite][i][d.Step]), tree.Text(ours[d.Step])
			})
		}
		return nil
	})
}
